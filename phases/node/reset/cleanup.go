// Package reset undoes init and join on this node, and nothing else: it asks
// for confirmation, moves the data of etcd aside instead of removing it, and
// reports what it leaves alone. It never touches another node,
// the cluster's objects or an external etcd.
package reset

import (
	"context"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// Task is the input of the phases of a reset. All phases of a run use the same
// task: it keeps what earlier phases found and decided.
type Task struct {
	Host    host.Host
	Runtime cri.Sandboxes

	NodeName   string
	Dir        string // of the kubeconfig files and manifests, /etc/kubernetes
	CertDir    string
	KubeletDir string
	Unit       string // of the kubelet
	// KubeletRoot, KubeletCertDir and Manifests are the directories that the kubelet really
	// uses; "" means the usual ones.
	KubeletRoot, KubeletCertDir, Manifests string
	// Record is the journal's file in KubeletDir. It goes last, so that a
	// reset that was interrupted still knows what this node made.
	Record string
	// DataDir is the data directory of etcd that the journal says this node
	// made, "" if it says none.
	DataDir string

	CleanTmp bool
	// ForgetIdentity says that another phase removes the identity of this machine.
	ForgetIdentity bool
	UnmountFlags   []host.UnmountFlag
	// Force accepts the risks that the phases refuse without it, with a warning
	// for each, and skips the confirmation.
	Force bool
	// Wipes says that later phases delete the data, and the paths in Doomed. The confirmation says so.
	Wipes  bool
	Doomed []string
	// DryRun skips the confirmation.
	DryRun bool
	// Ignore names preflight checks whose failure is a warning, or is "all".
	Ignore []string
	// Limit is the longest time that the runtime may need to stop one pod.
	Limit time.Duration
	// LatePodLimit is how long a pod may take to appear that the kubelet
	// requested before it was stopped; usually a few hundred milliseconds.
	// Zero means that the phase does not wait.
	LatePodLimit time.Duration

	// MemberGone reports whether etcd no longer lists a member of this node.
	// Nil means that it is not known.
	MemberGone func(ctx context.Context) (bool, error)
	// Leave stops this node's API server, which uses an external etcd.
	Leave func(context.Context) error
	// Ask shows what will be lost and returns whether the user wants that.
	Ask func(ctx context.Context, text string) (bool, error)
	Now func() time.Time

	// Backup is where this run moved the data of etcd, "" for nowhere.
	Backup string

	left      []Left          // what this run left alone
	stuck     map[string]bool // stopped pods that the runtime cannot remove
	halted    bool            // the kubelet ran until this run stopped it
	unmanaged bool            // the service manager is missing, and that is accepted
	blind     bool            // the runtime does not answer, and that is accepted
}

// Phase is phase cleanup-node of reset.
func Phase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:    "cleanup-node",
		Aliases: []string{"cleanupnode"},
		Title:   "remove what was made on this node",
		Flags:   []string{"kubeconfig", "cert-dir", "cri-socket", "cleanup-tmp-dir"},
		Reads:   []string{"/etc/kubernetes", "/var/lib/kubelet", "the pods in the container runtime"},
		Writes: []string{
			"kubelet.service (stopped)", "the pods in the container runtime (removed)",
			"/etc/kubernetes, /var/lib/kubelet (emptied of what hactl, kubeadm and the kubelet made)",
			"/var/lib/etcd (moved to /var/lib/etcd-backup-TIME)",
		},
		Observe: observe,
		Apply:   apply,
	}
}

func observe(ctx context.Context, t *Task) (workflow.State, error) {
	f, err := t.find(ctx)
	if err != nil {
		return workflow.Missing, err
	}
	running, err := t.kubeletRuns(ctx)
	if err != nil || running || !f.nothing() {
		return workflow.Missing, nil // what an error means is decided in Apply
	}
	pods, err := t.pods(ctx, f)
	if err != nil || len(pods) > 0 {
		return workflow.Missing, nil
	}
	return workflow.Done, nil
}

// apply has an order that survives an interrupt anywhere: the manifests go
// first, so that nothing comes up again, and the evidence of what this node
// made goes last.
func apply(ctx context.Context, t *Task) error {
	f, err := t.find(ctx)
	if err != nil {
		return err
	}
	for _, do := range []func(context.Context, *found) error{
		t.guard, t.keepEvidence, t.leave, t.removeManifests, t.stopKubelet, t.removePods, t.findLateFiles,
		t.unmount, t.moveData, t.removeFiles, t.emptyKubeletDir, t.dropEvidence,
	} {
		if err := do(ctx, f); err != nil {
			return err
		}
	}
	t.left = append([]Left{}, f.left...)
	return nil
}

// Guard returns the refusal with which Phase would begin, if etcd still lists the member.
func (t *Task) Guard(ctx context.Context) error {
	f, err := t.find(ctx)
	if err != nil {
		return nil // the phases report what is wrong with this machine
	}
	return t.guard(ctx, f)
}

// guard refuses to move the data of a member that etcd still lists.
func (t *Task) guard(ctx context.Context, f *found) error {
	if f.data == "" || f.says.MemberGone || t.Force {
		return nil
	}
	gone, err := false, error(nil)
	if t.MemberGone != nil {
		gone, err = t.MemberGone(ctx)
	}
	if gone && err == nil {
		f.says.MemberGone = true
		return nil
	}
	return faults.CodeUnsafe.Fault("etcd may still count the member of this node, whose data is in "+f.data, err).With(
		faults.Here.Run("remove the member first", "hactl reset phase remove-etcd-member"),
		faults.Say("to go on all the same, which leaves a dead member that costs the cluster "+
			"failure tolerance: --force (the data is moved aside, not removed)"))
}

// unlessForced returns the risk; with Force it only warns.
func (t *Task) unlessForced(ctx context.Context, risk *faults.Fault) error {
	if !t.Force {
		return risk
	}
	workflow.Warn(ctx, "--force: "+risk.Error())
	return nil
}
