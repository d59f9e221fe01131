package kubelet

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/drain"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// Program is the input of VersionPhase.
type Program struct {
	API kube.API
	// Version is the one that the kubelet gets: "v1.37.1". It must be installed.
	Version string
	// Drain evicts the pods of the node first, which may take DrainLimit.
	Drain      bool
	DrainLimit time.Duration
	Consent    drain.Consent
	DryRun     bool
	// Replace restarts a kubelet of another minor version on a control plane, after it has
	// called prepare. It is nil on a worker.
	Replace func(ctx context.Context, prepare func(context.Context) error) error
}

// VersionPhase is phase kubelet of an upgrade: it starts the kubelet that was installed
// while another one runs, and waits until the node is ready.
func VersionPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "kubelet", Title: "start the new kubelet", Version: true, Worker: true,
		Flags:  []string{"drain", "drain-timeout", "allow-disruption", "evict-unmanaged"},
		Reads:  []string{"the installed kubelet"},
		Writes: []string{config.KubeletUnit, "Node: unschedulable meanwhile"},
		Skip: func(t *Task) string {
			if t.Program == nil {
				return "not requested: --kubelet"
			}
			return ""
		},
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			n, err := t.readNode(ctx)
			return workflow.DoneIf(err == nil && t.runsVersion(n) && !drain.Pending(n), err)
		},
		Apply: func(ctx context.Context, t *Task) error { return t.replaceProgram(ctx) },
	}
}

// Installed returns the version of the kubelet that is installed on the machine: "v1.37.1".
func Installed(ctx context.Context, h host.Host) (string, error) {
	version, err := kubeletunit.Version(ctx, h)
	if err != nil {
		return "", fmt.Errorf("determine the version of the kubelet: %w", err)
	}
	return version, nil
}

// Running returns the version of the kubelet that runs on this node, "" if it is not known.
func (t *Task) Running(ctx context.Context, api kube.API) string {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: t.Node.Name}}
	if err := api.Get(ctx, n); err != nil {
		return ""
	}
	return textfile.Foreign(n.Status.NodeInfo.KubeletVersion)
}

// InstalledCheck is the preflight check KubeletInstalled: the kubelet that VersionPhase
// will start has the right version.
func InstalledCheck(t *Task) faults.Check {
	return faults.Check{Name: "KubeletInstalled", Run: func(ctx context.Context) error {
		version, err := Installed(ctx, t.Host)
		if err != nil || t.Program == nil || version == t.Program.Version {
			return err
		}
		install := kubeletunit.HowToInstall(kubeletunit.Program(ctx, t.Host), t.Program.Version)
		return faults.CodePreflight.Fault(fmt.Sprintf("the installed kubelet is %s, not %s", textfile.Foreign(version), t.Program.Version), nil,
			append([]string{"install it first; the running one stays until hactl restarts it"}, install...)...)
	}}
}

func (t *Task) replaceProgram(ctx context.Context) error {
	p := t.Program
	if p.DryRun {
		workflow.Report(ctx, "would restart the kubelet as "+p.Version)
		return nil
	}
	if err := InstalledCheck(t).Run(ctx); err != nil {
		return err
	}
	now, err := t.readNode(ctx)
	if err != nil {
		return err
	}
	n := drain.Node{API: p.API, Name: t.Node.Name, Limit: p.DrainLimit, Consent: p.Consent}
	evict := func(ctx context.Context) error {
		if !p.Drain {
			return nil
		}
		workflow.Report(ctx, "evicting the pods of "+t.Node.Name)
		return n.Evict(ctx)
	}
	restart := func(ctx context.Context, prepare func(context.Context) error) error {
		if err := prepare(ctx); err != nil {
			return err
		}
		workflow.Report(ctx, "restarting the kubelet as "+p.Version)
		return t.Restart(ctx)
	}
	if p.Replace != nil && config.Minor(now.Status.NodeInfo.KubeletVersion) != config.Minor(p.Version) {
		restart = p.Replace
	}
	if err := restart(ctx, evict); err != nil {
		return err
	}
	if err := t.waitVersion(ctx); err != nil {
		return err
	}
	return n.Undo(ctx)
}

// waitVersion waits until the new kubelet has reported itself and a ready node.
func (t *Task) waitVersion(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c := wait.Condition{
		What:      "node " + t.Node.Name + " is ready with kubelet " + t.Program.Version,
		LimitName: "timeouts.kubeletHealthCheck",
		Check: func(ctx context.Context) (bool, string, error) {
			n, err := t.readNode(ctx)
			switch {
			case err != nil && kube.Unreachable(err):
				return false, err.Error(), nil
			case err != nil:
				return false, "", err
			case !t.runsVersion(n):
				return false, "the node reports kubelet " + textfile.Foreign(n.Status.NodeInfo.KubeletVersion), nil
			}
			return kube.NodeReady(*n), "the node is not ready", nil
		},
	}
	c.Wake, _ = t.Program.API.Watch(ctx, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: t.Node.Name}}) // without, the wait asks now and then
	return wait.For(ctx, t.HealthLimit, c)
}

func (t *Task) readNode(ctx context.Context) (*corev1.Node, error) {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: t.Node.Name}}
	if err := t.Program.API.Get(ctx, n); err != nil {
		return nil, fmt.Errorf("read node %s: %w", t.Node.Name, err)
	}
	return n, nil
}

func (t *Task) runsVersion(n *corev1.Node) bool {
	return n.Status.NodeInfo.KubeletVersion == t.Program.Version
}
