// Package check has the use cases that prove that a cluster works: hactl check, its parts that
// hactl cluster runs, and hactl node try-network.
package check

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/network"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/health/check"
	"github.com/hactl/hactl/phases/machine/trynetwork"
)

// Input is what the use cases need from their caller. See check.Task for the fields of the same name.
type Input struct {
	// Kubeconfig is an administrator's file; "" means this node's.
	Kubeconfig       string
	Only, Probed     []string
	Namespace, Image string
	Limit            time.Duration
	SkipKubelets     bool
	RestartProxy     bool
	// OwnNode checks only this node.
	OwnNode bool
}

// LongestLimit is the largest Input.Limit.
const LongestLimit = time.Hour

func (in Input) validate() error {
	if in.Limit < time.Second || in.Limit > LongestLimit {
		return faults.CodeUsage.Fault("--timeout must be between 1s and 1h, not "+in.Limit.String(), nil, "for example: --timeout 1m")
	}
	if in.Namespace != "" && len(validation.IsDNS1123Label(in.Namespace)) > 0 {
		return faults.CodeUsage.Fault(fmt.Sprintf("%q is not the name of a namespace", in.Namespace), nil, "list them: kubectl get namespaces")
	}
	return nil
}

// Check proves the cluster from this machine. On a worker, it can check only that node.
func Check(ctx context.Context, a *app.App, in Input, notify func(workflow.Event)) (*check.Result, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	t, err := in.task(ctx, m)
	if err != nil {
		return nil, err
	}
	t.PID, t.Probed = os.Getpid(), []string{t.Node}
	list := []workflow.Phase[check.Task]{check.StartPhase(), check.ProbePhase(), check.FinishPhase()}
	kubeletFile := kubeletconf.Read(ctx, m.Host).Kubeconfig
	switch {
	case in.Kubeconfig != "" || t.Node == "" || nodefiles.Any(ctx, m.Host, app.AdminKubeconfigs...):
		err = in.connect(ctx, m, t)
	case len(in.Only) > 0 || in.Namespace != "":
		err = faults.CodeUsage.Fault("a worker can check only itself, in its own way", nil, "leave out --node and --namespace, or run this on a control plane")
	default:
		list, t.API = check.StaticPodPhases(), m.DialAPI(m.Host, "", []string{kubeletFile})
		t.ClusterImage = pauseImage(ctx, m, storedCluster(ctx, t.API))
	}
	if err != nil {
		return nil, err
	}
	if in.OwnNode {
		t.Only = []string{t.Node}
		list = []workflow.Phase[check.Task]{{Name: "check", Title: "check that pods work on this node", Phases: list}}
	}
	if err := workflow.Run(ctx, list, t, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, err
	}
	return check.Judge(t.Setup, map[string]check.Observation{t.Node: t.Seen}), nil
}

// task has this machine's side. Only root can enter a pod.
func (in Input) task(ctx context.Context, m *app.Machine) (*check.Task, error) {
	t := &check.Task{
		Host: m.Host, Network: network.Namespace{}, Enter: func(pid int) check.Network { return network.OfProcess(pid) },
		Only: in.Only, Probed: in.Probed, OwnNode: in.OwnNode, Namespace: in.Namespace, Image: in.Image, Limit: in.Limit,
		SkipKubelets: in.SkipKubelets, RestartProxy: in.RestartProxy,
	}
	if os.Geteuid() == 0 {
		t.Node = kubeletconf.NodeName(ctx, m.Host)
	}
	if t.Node != "" {
		m.OpenRuntime(cmp.Or(kubeletconf.Read(ctx, m.Host).CRISocket, cri.DefaultSocket))
		t.Runtime = m.Runtime
	}
	return t, in.validate()
}

func (in Input) connect(ctx context.Context, m *app.Machine, t *check.Task) error {
	files := app.Kubeconfigs(in.Kubeconfig, app.AdminKubeconfigs)
	if err := m.OpenNearAPI(ctx, in.Kubeconfig, app.Access{Kubeconfigs: files}); err != nil {
		return err
	}
	cluster := storedCluster(ctx, m.API)
	t.API, t.ClusterImage, t.DNSDisabled = m.API, pauseImage(ctx, m, cluster), cluster.DNS.Disabled
	t.DialServer = func(url string) kube.API { return m.DialAPI(m.Host, url, files) }
	return nil
}

// storedCluster returns the cluster's configuration, or the defaults: not every cluster is kubeadm's.
func storedCluster(ctx context.Context, api kube.API) *config.Cluster {
	ctx, cancel := context.WithTimeout(ctx, wait.Busy)
	defer cancel()
	cluster, err := publish.FetchCluster(ctx, api)
	if err != nil {
		return &config.Cluster{ImageRepository: config.DefaultImageRepository}
	}
	return cluster
}

// pauseImage returns that of this node's runtime, or else of the cluster's configuration.
func pauseImage(ctx context.Context, m *app.Machine, cluster *config.Cluster) string {
	ctx, cancel := context.WithTimeout(ctx, wait.Busy)
	defer cancel()
	if m.Runtime != nil {
		if status, err := m.Runtime.Status(ctx); err == nil && status.SandboxImage != "" {
			return status.SandboxImage
		}
	}
	return cluster.PauseImage()
}

// Started is the result of Start.
type Started struct{ check.Setup }

// Text says how to go on.
func (s *Started) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("%d test pods run. To remove them: hactl check finish %s", len(s.Pods), s.ID)
	return p.Err
}

// Start runs phase start alone. Its objects stay until Finish, or until they expire.
func Start(ctx context.Context, a *app.App, in Input, notify func(workflow.Event)) (*Started, error) {
	t, err := in.alone(ctx, a, check.StartPhase(), notify, in.connect)
	if err != nil {
		return nil, err
	}
	return &Started{t.Setup}, nil
}

// Probed is the result of Probe.
type Probed struct{ check.Observation }

// Text writes a line for each path.
func (r *Probed) Text(w io.Writer) error {
	p := report.To(w)
	p.Table("PATH\tTO\tSTATE\tDETAIL", func(row func(...string)) {
		for _, path := range r.Paths {
			row(string(path.Kind), cmp.Or(path.To, "-"), string(path.State), path.Detail)
		}
	})
	return p.Err
}

// Probe runs phase probe alone. Started is the result of Start, in JSON.
func Probe(ctx context.Context, a *app.App, in Input, started []byte, notify func(workflow.Event)) (*Probed, error) {
	t, err := in.alone(ctx, a, check.ProbePhase(), notify, func(_ context.Context, _ *app.Machine, t *check.Task) error {
		if err := json.Unmarshal(started, &t.Setup); err != nil || t.Setup.ID == "" {
			return faults.CodeUsage.Fault("standard input is not the result of hactl check start", err, "get it with: hactl check start -o jsonpath={}")
		}
		if t.Node == "" {
			return faults.CodeUsage.Fault("this machine is not a node, or you are not root", nil, "run this on a node, with sudo")
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return &Probed{t.Seen}, nil
}

// Finish removes the objects of the check with that ID.
func Finish(ctx context.Context, a *app.App, in Input, id string, notify func(workflow.Event)) error {
	in.Limit = wait.Busy
	_, err := in.alone(ctx, a, check.FinishPhase(), notify, func(ctx context.Context, m *app.Machine, t *check.Task) error {
		t.Setup.ID = id
		return in.connect(ctx, m, t)
	})
	return err
}

// AwaitPodNetwork waits until the DaemonSets of the pod network are rolled out.
func AwaitPodNetwork(ctx context.Context, a *app.App, in Input, notify func(workflow.Event)) error {
	_, err := in.alone(ctx, a, check.RolloutPhase(), notify, in.connect)
	return err
}

func (in Input) alone(ctx context.Context, a *app.App, p workflow.Phase[check.Task], notify func(workflow.Event),
	complete func(context.Context, *app.Machine, *check.Task) error,
) (*check.Task, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	t, err := in.task(ctx, m)
	if err == nil {
		err = complete(ctx, m, t)
	}
	if err != nil {
		return nil, err
	}
	return t, workflow.Run(ctx, []workflow.Phase[check.Task]{p}, t, workflow.Options{Notify: notify, Now: m.Now})
}

// TryNetwork takes part in a trial of the network between hosts; see package reach for the input.
func TryNetwork(ctx context.Context, a *app.App, input io.Reader, notify func(workflow.Event)) (*trynetwork.Report, error) {
	t := &trynetwork.Task{Host: a.Host, Input: input}
	return &t.Report, workflow.Run(ctx, trynetwork.Phases(), t, workflow.Options{Notify: notify, Now: a.Now})
}
