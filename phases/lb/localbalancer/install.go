package localbalancer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/listeners"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// startLimit is how long the agent may take to reach an API server.
	startLimit = 15 * time.Second
	// kubeletLimit is how long the kubelet may take to report to the cluster after its
	// restart.
	kubeletLimit = time.Minute
)

// preferFlag is Agent.Prefer in the unit.
const preferFlag = "--prefer-endpoint"

const comment = "# Written by hactl lb agent install; hactl lb agent remove and hactl reset remove it."

// Task is the input of the phases.
type Task struct {
	Host host.Host
	// Node is the name of this node in the cluster.
	Node string
	// Port is where the agent listens; 0 is the port that it has, or else that of the API
	// servers, which no other program has on a worker. On a control plane it is the next one.
	Port uint16
	// API returns the API behind an address, see Access.
	API func(address string) kube.API
	// Executable returns hactl's own path, Listen tries whether an address is free.
	Executable func() (string, error)
	Listen     func(address string) error
	Now        func() time.Time
	DryRun     bool

	registration string // see complete
	plane        bool   // this node is a control plane; registration is its API server
	changed      bool   // this run has written the unit
	earlier      []byte // the unit before that, nil if there was none
	former       string // the server that the kubelet used before this run, "" if it is not known
}

// Address returns where the agent listens.
func Address(port uint16) string {
	return net.JoinHostPort("127.0.0.1", strconv.Itoa(int(port)))
}

func (t *Task) url() string { return "https://" + Address(t.Port) }

// InstallPhases are lb agent install, from top to bottom.
func InstallPhases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{
		{
			Name: "agent", Title: "start the local balancer", Writes: []string{unitFile, ListFile},
			Observe: observeAgent, Apply: startAgent,
			Undo: func(ctx context.Context, t *Task) error {
				switch {
				case !t.changed:
					return nil
				case t.earlier == nil:
					return removeAgent(ctx, t)
				}
				return units.Start(ctx, t.Host, unitFile, t.earlier)
			},
		},
		{
			Name: "kubelet", Title: "let the kubelet use the local balancer", Writes: []string{kubeletConf, config.KubeletUnit + " (restarted)"},
			Observe: func(ctx context.Context, t *Task) (workflow.State, error) { return t.uses(ctx, t.url()) },
			Apply:   func(ctx context.Context, t *Task) error { return t.use(ctx, t.url()) },
			Undo: func(ctx context.Context, t *Task) error {
				return t.point(ctx, cmp.Or(t.former, "https://"+t.registration))
			},
		},
		notePhase(true),
	}
}

// RemovePhases are lb agent remove, from top to bottom.
func RemovePhases() []workflow.Phase[Task] {
	back := func(t *Task) string { return "https://" + t.registration }
	return []workflow.Phase[Task]{
		notePhase(false),
		{
			Name: "kubelet", Title: "let the kubelet use the control-plane endpoint again", Writes: []string{kubeletConf, config.KubeletUnit + " (restarted)"},
			Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
				err := t.complete(ctx)
				if err != nil || !Installed(ctx, t.Host) {
					return workflow.DoneIf(err == nil, err)
				}
				return t.uses(ctx, back(t))
			},
			Apply: func(ctx context.Context, t *Task) error { return t.use(ctx, back(t)) },
			Undo:  func(ctx context.Context, t *Task) error { return t.point(ctx, t.url()) },
		},
		removePhase(),
	}
}

// JoinPhase is InstallPhases for a node that joins.
func JoinPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "lb-agent", Title: "use the API servers without a load balancer in between", Worker: true, Phases: InstallPhases(),
	}
}

// ResetPhase is removePhase for a node that leaves the cluster, which may not answer.
func ResetPhase() workflow.Phase[Task] {
	p := removePhase()
	p.Apply = func(ctx context.Context, t *Task) error {
		if err := t.forget(ctx); err != nil {
			workflow.Warn(ctx, "the cluster still takes this node for one with a local balancer: "+err.Error()+"; to correct that, on a control plane: hactl node remove "+t.Node)
		}
		return removeAgent(ctx, t)
	}
	return p
}

// removePhase removes the agent and its list. The kubelet must not need it any more.
func removePhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "lb-agent", Title: "remove the local balancer", Writes: []string{unitFile + " (removed)", ListFile + " (removed)"},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			return workflow.DoneIf(!Installed(ctx, t.Host), nil)
		},
		Apply: removeAgent,
	}
}

// Installed reports whether there is something for ResetPhase to remove.
func Installed(ctx context.Context, files host.Files) bool {
	return nodefiles.Any(ctx, files, unitFile, path.Dir(ListFile))
}

func removeAgent(ctx context.Context, t *Task) error {
	return errors.Join(units.Remove(ctx, t.Host, unitFile), t.Host.RemoveAll(ctx, path.Dir(ListFile)))
}

// complete reads from this node's files through which address it has joined, and at which
// port the agent listens. The kubelet of a control plane uses its own API server.
func (t *Task) complete(ctx context.Context) error {
	own := strings.TrimPrefix(staticpods.ServerURL(ctx, t.Host), "https://")
	t.plane = own != ""
	conf, err := nodefiles.TrustedKubeconfig(ctx, t.Host, path.Base(kubeletConf))
	if err != nil {
		return err
	}
	if conf == nil {
		return faults.CodeUsage.Fault("this node does not belong to a cluster", nil, "run hactl join first")
	}
	unit, err := nodefiles.ReadIfExists(ctx, t.Host, unitFile)
	if err != nil {
		return err
	}
	port, server := Settings(unit)
	if t.Port == 0 {
		t.Port = port
	}
	u, err := url.Parse(conf.Cluster.Server)
	switch {
	case t.plane:
		server = own
	case server != "" && err == nil && u.Hostname() == "127.0.0.1": // the balancer, perhaps at its earlier port
	default:
		if err != nil || u.Scheme != "https" || !roster.IsHost(u.Hostname()) || u.Hostname() == "127.0.0.1" || strings.Trim(u.Path, "/") != "" {
			return faults.CodeUsage.Fault(fmt.Sprintf("%s uses the server %q, which is not that of the cluster", kubeletConf, conf.Cluster.Server), err,
				"write the control-plane endpoint there, as https://HOST:PORT, restart the kubelet, and run the same command again")
		}
		server = u.Host
		if u.Port() == "" {
			server = net.JoinHostPort(u.Hostname(), "443")
		}
	}
	t.registration = server
	return nil
}

// Settings returns the port of the agent and the address through which the node has joined,
// as the unit file has them: 0 and "" without a unit.
func Settings(unit []byte) (port uint16, registration string) {
	n, _ := strconv.ParseUint(strings.Join(units.Values(unit, "bind-port"), ""), 10, 16)
	return uint16(n), strings.Join(units.Values(unit, "endpoint"), "")
}

// Leaves reports whether another port would take the place of the one that the balancer of this
// node shares with the API servers, where kube-proxy may look for it.
func Leaves(ctx context.Context, files host.Files, port uint16) bool {
	unit, _ := nodefiles.ReadIfExists(ctx, files, unitFile)
	now, _ := Settings(unit)
	servers, _ := readList(ctx, files)
	return port != 0 && port != now && slices.ContainsFunc(servers, func(s Server) bool { return s.Address.Port() == now })
}

// choosePort sets the port to that of the API servers, unless it is set.
func (t *Task) choosePort(ctx context.Context) error {
	if t.Port != 0 {
		return nil
	}
	servers, err := ask(ctx, kube.Patient(t.API(t.registration), startLimit))
	if err != nil {
		return faults.CodeTimeout.Fault("the API servers of the cluster are not known", err, "check that "+t.registration+" leads to one of them")
	}
	t.Port = servers[0].Port()
	if t.plane {
		t.Port++
	}
	return nil
}

func (t *Task) unit() ([]byte, error) {
	hactl, err := t.Executable()
	if err != nil {
		return nil, err
	}
	command := []string{hactl, "lb", "agent", "run", fmt.Sprintf("--bind-port=%d", t.Port), "--endpoint=" + t.registration}
	if t.plane {
		command = append(command, preferFlag)
	}
	return units.Service{
		Comment: comment, Description: "Balance the kubelet's connections between the API servers",
		Documentation: "https://github.com/hactl/hactl/blob/main/docs/load-balancer.md",
		Command:       command,
		RestartSec:    "1s",
		Unit:          []units.Setting{{Name: "Before", Value: config.KubeletUnit}, {Name: "StartLimitIntervalSec", Value: "0"}},
		Service:       []units.Setting{{Name: "LimitNOFILE", Value: "65536"}, {Name: "OOMScoreAdjust", Value: "-999"}},
		Sandbox:       units.Sandbox{Strict: true, Write: []string{path.Dir(ListFile)}, Hide: []string{config.KubeletDir + "/pods"}},
	}.Render()
}

func observeAgent(ctx context.Context, t *Task) (workflow.State, error) {
	if err := t.complete(ctx); err != nil {
		return workflow.Missing, err
	}
	if err := t.choosePort(ctx); err != nil {
		return workflow.Missing, err
	}
	want, err := t.unit()
	if err != nil {
		return workflow.Missing, err
	}
	return workflow.DoneIf(units.Runs(ctx, t.Host, Unit, host.Content{Path: unitFile, Data: want}))
}

func startAgent(ctx context.Context, t *Task) error {
	status, err := t.Host.Services().Status(ctx, Unit)
	if err != nil {
		return err
	}
	have, err := nodefiles.ReadIfExists(ctx, t.Host, unitFile)
	if err != nil {
		return err
	}
	if port, _ := Settings(have); !status.Active || port != t.Port {
		if err := t.Listen(Address(t.Port)); err != nil {
			return faults.CodePreflight.Fault(fmt.Sprintf("port %d of the loopback address cannot be used", t.Port), err,
				"name another one: --bind-port", listeners.HowToFind(int(t.Port)))
		}
	}
	data, err := t.unit()
	if err != nil {
		return err
	}
	t.changed, t.earlier = true, have
	// The service may write only to a directory that exists when it starts.
	if err := t.Host.Mkdir(ctx, path.Dir(ListFile), 0o755); err != nil {
		return err
	}
	if err := units.Start(ctx, t.Host, unitFile, data); err != nil || t.DryRun {
		return err
	}
	api := t.API(Address(t.Port))
	err = wait.For(ctx, startLimit, wait.Condition{What: "an API server answers through the local balancer", Check: func(ctx context.Context) (bool, string, error) {
		if err := kube.Probe(ctx, api, wait.Busy).Err; err != nil {
			return false, err.Error(), nil
		}
		servers, err := readList(ctx, t.Host)
		return len(servers) > 0, "it does not know the API servers yet", err
	}})
	return failed("the local balancer does not work", err, "see its log: journalctl -u "+Unit+" -n 50")
}

// failed returns a fault if a wait ended without success, and other errors as they are.
func failed(what string, err error, fixes ...string) error {
	var late *wait.TimeoutError
	if errors.As(err, &late) {
		return faults.CodeTimeout.Fault(what, err, fixes...)
	}
	return err
}

// uses reports whether the kubelet uses a server: its kubeconfig has it, and the kubelet has
// started since then.
func (t *Task) uses(ctx context.Context, server string) (workflow.State, error) {
	conf, err := nodefiles.TrustedKubeconfig(ctx, t.Host, path.Base(kubeletConf))
	if err != nil || conf == nil || conf.Cluster.Server != server {
		return workflow.Missing, err
	}
	info, err := t.Host.Stat(ctx, kubeletConf)
	if err != nil {
		return workflow.Missing, err
	}
	status, err := t.Host.Services().Status(ctx, config.KubeletUnit)
	return workflow.DoneIf(t.DryRun || status.Active && !status.Started.Before(info.Changed), err)
}

// use makes the kubelet use a server, and returns when the kubelet has reported to the
// cluster through it.
func (t *Task) use(ctx context.Context, server string) error {
	began := t.Now()
	if err := t.point(ctx, server); err != nil || t.DryRun {
		return err
	}
	workflow.Report(ctx, "the kubelet restarts")
	api := t.API(strings.TrimPrefix(server, "https://"))
	err := wait.For(ctx, kubeletLimit, wait.Condition{What: "the kubelet reports to the cluster", Check: func(ctx context.Context) (bool, string, error) {
		l := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: corev1.NamespaceNodeLease, Name: t.Node}}
		if err := api.Get(ctx, l); err != nil {
			return false, err.Error(), nil
		}
		return l.Spec.RenewTime != nil && l.Spec.RenewTime.After(began), "its Lease is not renewed yet", nil
	}})
	return failed("the kubelet does not reach the cluster through "+server, err, "see its log: journalctl -u kubelet -n 50")
}

// point writes a server to the kubelet's kubeconfig and restarts the kubelet. The
// certificates of API servers do not contain the loopback address, so the kubelet expects
// another name there.
func (t *Task) point(ctx context.Context, server string) error {
	conf, err := nodefiles.TrustedKubeconfig(ctx, t.Host, path.Base(kubeletConf))
	if err != nil {
		return err
	}
	if conf == nil {
		return fmt.Errorf("%s has vanished", kubeletConf)
	}
	c := conf.Cluster
	if t.former == "" && c.Server != server {
		t.former = c.Server
	}
	c.Server = server
	switch local := strings.HasPrefix(server, "https://127.0.0.1:"); {
	case local && c.TLSServerName == "":
		c.TLSServerName = config.ServerName
	case !local && c.TLSServerName == config.ServerName:
		c.TLSServerName = ""
	}
	data, err := clientcmd.Write(*conf.Config)
	if err != nil {
		return fmt.Errorf("encode %s: %w", kubeletConf, err)
	}
	if err := t.Host.WriteFile(ctx, kubeletConf, data, 0o600); err != nil {
		return err
	}
	return t.Host.Services().Restart(ctx, config.KubeletUnit)
}
