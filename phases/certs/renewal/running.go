package renewal

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/keypair"
	"github.com/hactl/hactl/internal/controlplane/restart"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// kubeletName is the reader of the kubelet's certificates.
	kubeletName = "kubelet"
	// upLimit is how long the kubelet may take to start etcd and the API server.
	upLimit = 4 * time.Minute
	// servedLimit is how long a server may take to notice a new certificate:
	// kube-apiserver v1.37 looks at least once a minute.
	servedLimit = 75 * time.Second
)

// Running describes the control plane that runs on this node.
type Running struct {
	// Node is the name of this node.
	Node string
	// Restarter restarts its components. It is nil in a dry run, and on a host that
	// runs no API server.
	Restarter *restart.Restarter
	// NoRuntime says that only files are renewed, because no container runtime answers.
	NoRuntime bool
	// API is the API as an administrator sees it through this node's server, with the
	// renewed credentials.
	API kube.API
	// Serves reports whether this node's API server is ready; nil if it has none.
	Serves func(ctx context.Context) bool
	// Show returns the certificate that the server at an address shows.
	Show func(ctx context.Context, address string) (*x509.Certificate, error)
	// Voters asks this node's member of etcd for all voting members and those that
	// answer with a valid certificate. It works without a quorum. Nil if etcd is
	// external.
	Voters func(ctx context.Context) (all, answering []etcd.Member, err error)
	// Ahead returns by how much this node's clock is ahead of that of another control plane,
	// and the address of its API server, "" if none answers. Nil means that there is none.
	Ahead func(ctx context.Context) (by time.Duration, server string)
	// EtcdClient is the certificate with which the API server logs in to an external
	// etcd; empty if there is none.
	EtcdClient keypair.Files
}

// readers returns the components that read a renewed certificate only when they start,
// and an API server that may have exited without its external etcd.
func (t *Task) readers() []string {
	var list []string
	if t.Running.EtcdClient.Cert != "" && !t.served {
		list = append(list, "kube-apiserver")
	}
	for _, p := range t.plans {
		if p.skip == "" && p.Reader != "" && !slices.Contains(list, p.Reader) {
			list = append(list, p.Reader)
		}
	}
	return list
}

func (t *Task) nothingToRestart() string {
	switch {
	case len(t.readers()) == 0:
		return "all programs notice the new files"
	case t.Running.Serves == nil:
		return "this node runs no API server"
	case t.Running.NoRuntime:
		return "the container runtime does not answer"
	case t.Running.Restarter == nil:
		return "a dry run restarts nothing"
	}
	return ""
}

// outdated returns the components that started before their certificate was renewed.
func (t *Task) outdated(ctx context.Context) ([]string, error) {
	readers := t.readers()
	list, err := t.Running.Restarter.Outdated(ctx, t.outcome.Restarted == nil)
	if err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(c string) bool { return !slices.Contains(readers, c) })
	if !slices.Contains(readers, kubeletName) {
		return list, nil
	}
	status, err := t.Host.Services().Status(ctx, config.KubeletUnit)
	if err != nil {
		return nil, err
	}
	for _, p := range t.plans {
		if p.skip != "" || p.Reader != kubeletName {
			continue
		}
		for _, file := range p.old.files() {
			if info, err := t.Host.Stat(ctx, file); err == nil && (status.Failed || info.Changed.After(status.Started)) {
				return append([]string{kubeletName}, list...), nil
			}
		}
	}
	return list, nil
}

func observeRestart(ctx context.Context, t *Task) (workflow.State, error) {
	if t.outcome.KubeletDown {
		return workflow.Done, nil
	}
	list, err := t.outdated(ctx)
	return workflow.DoneIf(len(list) == 0, err)
}

// applyRestart begins with the kubelet, which starts the others.
func applyRestart(ctx context.Context, t *Task) error {
	services := t.Host.Services()
	status, err := services.Status(ctx, config.KubeletUnit)
	if err != nil {
		return err
	}
	if !status.Active && !status.Failed {
		t.outcome.KubeletDown = true
		workflow.WarnAs(ctx, nodeinfo.WarnKubeletDown,
			"the kubelet does not run, so only files were changed; to start it: systemctl start kubelet")
		return nil
	}
	list, err := t.outdated(ctx)
	if err != nil || len(list) == 0 {
		return err
	}
	t.outcome.Restarted = slices.Clone(list)
	if old := t.find(KubeletClient).old.pair.Cert; old != nil && t.now().After(old.NotAfter) {
		t.outcome.Repaired = true
	}
	serves := t.Running.Serves(ctx)
	// A kubelet waits up to five minutes before it starts a component again that has
	// failed; a new kubelet does not.
	if list[0] == kubeletName || !serves {
		workflow.Report(ctx, "restarting the kubelet")
		if err := services.Restart(ctx, config.KubeletUnit); err != nil {
			return faults.CodeFailed.Fault(config.KubeletUnit+" does not start", err, "look at: journalctl -xeu kubelet")
		}
		list = slices.DeleteFunc(list, func(c string) bool { return c == kubeletName })
		if len(list) == 0 {
			return nil
		}
	}
	if serves {
		return t.Running.Restarter.Restart(ctx, list...)
	}
	// Without an API server they cannot become ready, and nobody would notice.
	for _, c := range list {
		if err := t.Running.Restarter.Recreate(ctx, c, time.Second); err != nil {
			return fmt.Errorf("restart %s: %w", c, err)
		}
	}
	return nil
}

// Down returns why the control plane of this node cannot be waited for, "" if it can.
func (t *Task) Down() string {
	switch {
	case t.nothing() != "":
		return t.nothing()
	case t.outcome.KubeletDown:
		return "the kubelet does not run"
	case t.outcome.Waiting != "":
		return "etcd has no quorum yet"
	case t.Running.Serves == nil:
		return "this node runs no API server"
	case t.Running.NoRuntime:
		return "the container runtime does not answer"
	case t.Running.Restarter == nil:
		return "a dry run"
	case !t.served && len(t.outcome.Restarted) == 0 && !t.resumed:
		return "this node's API server did not answer before either"
	}
	return ""
}

// quorumPhase waits until etcd has a quorum, or until it is certain that other control
// planes must be renewed first.
func quorumPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "wait-etcd", Title: "wait for a quorum of etcd", Skip: (*Task).Down,
		Apply: func(ctx context.Context, t *Task) error {
			return wait.For(ctx, upLimit, wait.Condition{What: "this node's API server answers", Check: t.quorum})
		},
	}
}

func (t *Task) quorum(ctx context.Context) (met bool, status string, err error) {
	if t.Running.Serves(ctx) {
		return true, "", nil
	}
	if t.Running.Voters == nil {
		return false, "it is starting", t.cutOff(ctx)
	}
	all, answering, err := t.Running.Voters(ctx)
	if err != nil {
		return false, "its member of etcd does not answer yet", nil
	}
	need := etcd.Quorum(len(all))
	if len(answering) >= need {
		return false, "etcd is starting", nil
	}
	silent := slices.DeleteFunc(slices.Clone(all), func(m etcd.Member) bool {
		return slices.ContainsFunc(answering, func(a etcd.Member) bool { return a.ID == m.ID })
	})
	t.outcome.Waiting = fmt.Sprintf("%d of %d control planes renewed; etcd waits for %d more: %s",
		len(answering), len(all), need-len(answering), names(silent))
	return true, "", nil
}

// cutOff returns an error if the API server cannot log in to an external etcd. Only a
// host of that etcd can help then.
func (t *Task) cutOff(ctx context.Context) error {
	f := t.Running.EtcdClient
	if f.Cert == "" {
		return nil
	}
	pair, _ := keypair.Load(keypair.From(ctx, t.Host), f)
	if pair.Cert == nil || !t.now().After(pair.Cert.NotAfter) {
		return nil
	}
	return faults.CodeFailed.Fault("the API server cannot log in to the external etcd with "+f.Cert,
		&certs.ExpiredError{NotAfter: pair.Cert.NotAfter, Now: t.now()},
		"make a new certificate on a host of etcd: hactl etcd credentials export --directory DIR",
		fmt.Sprintf("copy DIR/apiserver-etcd-client.crt and .key to this node, as %s and %s, and run the same command again", f.Cert, f.Key))
}

func (t *Task) workersKnown() string {
	if down := t.Down(); down != "" {
		return down
	}
	if !t.outcome.Repaired {
		return "the cluster worked all the time"
	}
	return ""
}

// names returns the names of members, or their addresses where a name is not one.
func names(members []etcd.Member) string {
	var list []string
	for _, m := range members {
		if !roster.IsHost(m.Name) && len(m.PeerURLs) > 0 {
			m.Name = etcd.HostOf(m.PeerURLs[0])
		}
		list = append(list, m.Name)
	}
	return strings.Join(list, " or ")
}

// reportLimit is how long the kubelets that can log in take to report after the
// cluster has come back: they renew their Leases every 10 s.
const reportLimit = 25 * time.Second

// findSilent looks for workers whose kubelets do not report, probably because their
// certificates have expired, too. An error is not worth failing for.
func findSilent(ctx context.Context, t *Task) error {
	_ = wait.For(ctx, reportLimit, wait.Condition{What: "all workers report", Check: func(ctx context.Context) (bool, string, error) {
		list, err := t.silent(ctx)
		if err == nil {
			t.outcome.Silent = list
		}
		return err == nil && len(list) == 0, strings.Join(list, ", ") + " does not", nil
	}})
	return ctx.Err()
}

// silent returns the workers whose Lease has not been renewed for a minute.
func (t *Task) silent(ctx context.Context) ([]string, error) {
	nodes, leases := &kube.NodeMetaList{}, &coordinationv1.LeaseList{}
	if err := errors.Join(t.Running.API.List(ctx, nodes, "", ""), t.Running.API.List(ctx, leases, corev1.NamespaceNodeLease, "")); err != nil {
		return nil, err
	}
	var list []string
	for _, n := range nodes.Items {
		if _, plane := n.Labels[config.ControlPlaneRole]; plane {
			continue
		}
		if !slices.ContainsFunc(leases.Items, func(l coordinationv1.Lease) bool {
			return l.Name == n.Name && l.Spec.RenewTime != nil && t.now().Sub(l.Spec.RenewTime.Time) < time.Minute
		}) {
			list = append(list, n.Name)
		}
	}
	return list, nil
}

func (t *Task) nothingServed() string {
	if down := t.Down(); down != "" {
		return down
	}
	if !slices.ContainsFunc(t.plans, func(p *plan) bool { return p.skip == "" && p.Address != "" }) {
		return "this node serves none of them"
	}
	return ""
}

// served asks each server for its certificate until it is the one on the disk.
func served(ctx context.Context, t *Task) error {
	var conditions []wait.Condition
	for _, p := range t.plans {
		if p.skip != "" || p.Address == "" {
			continue
		}
		now, err := t.load(ctx, p.Item, "")
		if err != nil {
			return err
		}
		conditions = append(conditions, wait.Condition{
			What: p.Address + " serves the new certificate " + p.Name,
			Check: func(ctx context.Context) (bool, string, error) {
				leaf, err := t.Running.Show(ctx, p.Address)
				switch {
				case err != nil:
					return false, err.Error(), nil
				case !leaf.Equal(now.pair.Cert):
					return false, "it still serves the old one", nil
				}
				return true, "", nil
			},
		})
		t.outcome.Served = append(t.outcome.Served, p.Address)
	}
	return wait.All(ctx, servedLimit, conditions...)
}
