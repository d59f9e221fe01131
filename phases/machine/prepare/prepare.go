// Package prepare gives a bare machine what init and join need: packages, kernel settings,
// release binaries, a container runtime and the kubelet's unit. It keeps what already works,
// and changes the firewall only on request.
package prepare

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/kubeletunit"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/download"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// Role is what a machine is prepared for.
type Role string

// The roles.
const (
	ControlPlane Role = "control-plane"
	Worker       Role = "worker"
	EtcdHost     Role = "etcd"
	LoadBalancer Role = "load-balancer"
)

// Roles returns all roles.
func Roles() []Role { return []Role{ControlPlane, Worker, EtcdHost, LoadBalancer} }

// Task is what the phases work from.
type Task struct {
	Host host.Host
	// Runtime is the one behind Socket, where none may listen yet.
	Runtime cri.Runtime
	Socket  string
	Role    Role
	// Cluster has its defaults, and a version that is not a label.
	Cluster *config.Cluster
	// IPv6 says that the node or its pods have IPv6 addresses.
	IPv6 bool
	// Arch is the machine's architecture, as Go names it.
	Arch string
	// Programs are directories with binaries, in addition to the usual ones.
	Programs []string

	Source *download.Source
	// Checksums is the output of sha256sum for all release files; "" means the published sums.
	Checksums string
	// Versions are those of containerd, runc and the CNI plugins that differ from the defaults.
	Versions nodeinfo.Versions
	// RegistryMirror is the URL of a registry that containerd asks first, "" for none.
	RegistryMirror string
	// Environ is hactl's environment; its proxy settings go to containerd.
	Environ []string
	// ReplaceKubelet allows replacing a kubelet and kubectl of another version.
	ReplaceKubelet bool
	DryRun         bool
	// DownloadsEarly says that phase binaries follows phase packages, which may then begin its downloads.
	DownloadsEarly bool
	// Ignore names the checks that refuse nothing, or is "all".
	Ignore []string
	// BeforePreflight says that init or join follows, so that a machine which they would refuse gets no software.
	BeforePreflight bool

	// Address is the one at which the other hosts reach this one, with the length of its network, and
	// Interface is the interface that has it. Both are zero if they are not known.
	Address   netip.Prefix
	Interface string
	// OpenFirewall opens the role's ports, APIPort among them, and with Flannel that of the pod network.
	OpenFirewall, Flannel bool
	// Policies says that the node will run the policy controller.
	Policies bool
	// Ports are further ones that a node opens, such as "4789/udp", separated by commas.
	Ports   string
	APIPort uint16
	// Routes are the machines for which a node opens the way to pods.
	Routes vxlanguard.Routes

	// Installed lists what the run has installed or, in a dry run, would install.
	Installed []Software

	previewed []string // the phases that a dry run has applied
	staged    *staging // what phase packages has downloaded, if it has
}

// Software is one release or package.
type Software struct {
	Name    string `json:"name"`
	Version string `json:"version,omitempty"`
	// From is an address, or the name of the package manager.
	From string `json:"from"`
}

// Phases is the preparation of a machine, from top to bottom.
func Phases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{
		checkPhase(),
		previewable(packagesPhase()),
		previewable(binariesPhase()),
		previewable(kernelPhase()),
		previewable(swapPhase()),
		previewable(runtimePhase()),
		previewable(imagesPhase()),
		previewable(kubeletUnitPhase()),
		previewable(selinuxPhase()),
		FirewallPhase(),
	}
}

// Phase is phase prepare of init and join.
func Phase() workflow.Phase[Task] {
	return workflow.Phase[Task]{Name: "prepare", Title: "prepare this machine", Worker: true, Phases: Phases()}
}

// RunsBinaries reports whether a run of Phases with these options is one for Task.DownloadsEarly.
func RunsBinaries(o workflow.Options) bool {
	return len(o.Only) == 0 && !slices.Contains(o.Skip, binariesPhase().Name)
}

// previewable lets a dry run pass a phase whose commands and downloads it leaves out.
func previewable(p workflow.Phase[Task]) workflow.Phase[Task] {
	observe, apply := p.Observe, p.Apply
	p.Observe = func(ctx context.Context, t *Task) (workflow.State, error) {
		if slices.Contains(t.previewed, p.Name) {
			return workflow.Done, nil
		}
		return observe(ctx, t)
	}
	p.Apply = func(ctx context.Context, t *Task) error {
		if t.DryRun {
			t.previewed = append(t.previewed, p.Name)
		}
		return apply(ctx, t)
	}
	return p
}

// Unprepared reports whether a dry run has found something to do.
func (t *Task) Unprepared() bool { return len(t.previewed) > 0 }

func (t *Task) isNode() bool { return t.Role == ControlPlane || t.Role == Worker }

func unlessNode(t *Task) string {
	if t.isNode() {
		return ""
	}
	return "this machine runs no pods"
}

// find returns the path of a binary, "" if it is not installed.
func (t *Task) find(ctx context.Context, name string) string {
	return nodefiles.Program(ctx, t.Host, name, slices.Concat(t.Programs, kubeletunit.ProgramDirs()))
}

// checkPhase refuses, before anything changes, what later phases could not mend.
func checkPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "check", Title: "check that this machine can be prepared", Hidden: true,
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) { return workflow.Done, t.check(ctx) },
		Apply:   func(ctx context.Context, t *Task) error { return t.check(ctx) },
	}
}

func (t *Task) check(ctx context.Context) error {
	if !t.DryRun && !t.isRoot(ctx) {
		return faults.CodePreflight.Fault("not root", errors.New("only root may install software"),
			"run the same command with sudo")
	}
	if _, err := t.Host.Services().Status(ctx, config.KubeletUnit); err != nil {
		return err
	}
	if _, err := t.missingReleases(ctx); err != nil {
		return err
	}
	if err := t.checkEnvironment(ctx); err != nil {
		return err
	}
	return t.checkPackaged(ctx)
}

func kubeletUnitPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "kubelet-unit", Title: "give the kubelet its unit and drop-in",
		Writes: []string{kubeletunit.UnitFile, kubeletunit.DropInFile},
		Skip:   unlessNode,
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			missing, err := kubeletunit.Missing(ctx, t.Host)
			if err != nil {
				return workflow.Missing, err
			}
			status, err := t.Host.Services().Status(ctx, config.KubeletUnit)
			return workflow.DoneIf(len(missing) == 0 && status.Enabled, err)
		},
		Apply: func(ctx context.Context, t *Task) error {
			if err := kubeletunit.Write(ctx, t.Host); err != nil {
				return err
			}
			return units.Enable(ctx, t.Host.Services(), config.KubeletUnit)
		},
	}
}
