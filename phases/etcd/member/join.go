package member

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// JoinTask is the input of the phases of join. It keeps what this run has made,
// so a use case passes the same one to every call.
type JoinTask struct {
	Task
	// Disk is asked for its free space, unless it is nil.
	Disk host.Host
	API  kube.API         // of the cluster that is joined, as administrator
	Etcd membership.Dial  // with this node's own client certificate
	Now  func() time.Time // nil means time.Now
	// Endpoints are members to join; nil means those on the other control planes.
	Endpoints []string
	// Restart ends this node's etcd, which the kubelet then restarts. Nil
	// means that it is never done.
	Restart func(ctx context.Context) error
	// Serves is called when this node's etcd has its vote: the API server may have waited for it.
	// Nil means that nothing needs to know.
	Serves func(ctx context.Context) (restarted bool, err error)
	// Crashed returns why this node's etcd will not start, nil while it may. A
	// nil function means that it is not known.
	Crashed func(ctx context.Context) error
	// Forget ends this node's pod of etcd, whose manifest is gone, and makes the
	// kubelet forget it. Seen says that the manifest existed until now, so the
	// kubelet may be about to make a pod. Without a manifest and without a pod,
	// Forget does nothing. Nil is for a dry run, which has no pods.
	Forget func(ctx context.Context, seen bool) error

	made membership.Made
}

// JoinPhase is phase etcd-join of join: it adds this node's member to etcd
// as a learner, starts it, and gives it its vote when it is in sync. Then it
// starts the components whose manifests are in state.WaitingDir.
//
// A run that ended at any moment is continued by the next one. Undo takes
// the member back as long as it has no vote.
func JoinPhase() workflow.Phase[JoinTask] {
	return workflow.Phase[JoinTask]{
		Name:    "etcd-join",
		Title:   "add the etcd member, bring it in sync, give it its vote",
		Patches: true,
		Reads:   []string{"Pods of etcd in kube-system", "member list and health of etcd"},
		Writes: []string{
			"Lease kube-system/" + membership.LeaseName, "member of etcd",
			staticpod.Path(config.ManifestsDir, Name), config.DefaultEtcdDir,
		},
		Skip:    (*JoinTask).external,
		Observe: observeJoin,
		Apply:   applyJoin,
		Undo:    func(ctx context.Context, t *JoinTask) error { return t.own().Undo(ctx) },
	}
}

func observeJoin(ctx context.Context, t *JoinTask) (workflow.State, error) {
	own, err := t.own().Observe(ctx)
	return workflow.DoneIf(own == workflow.Done && !nodefiles.Any(ctx, t.Files, state.WaitingDir), err)
}

func applyJoin(ctx context.Context, t *JoinTask) error {
	if err := t.own().Apply(ctx); err != nil {
		return err
	}
	if t.Serves != nil {
		restarted, err := t.Serves(ctx)
		if restarted {
			workflow.Report(ctx, "etcd is up: restarting the API server of this node, which has waited for it")
		}
		if err != nil {
			return err
		}
	}
	return t.releaseWaiting(ctx)
}

// releaseWaiting gives the kubelet the manifests that have waited for the member's vote, the API server's
// first. A manifest that the kubelet has by now is a newer one.
func (t *JoinTask) releaseWaiting(ctx context.Context) error {
	if !nodefiles.Any(ctx, t.Files, state.WaitingDir) {
		return nil
	}
	for _, name := range nodefiles.ManifestNames()[1:] {
		err := t.Files.Rename(ctx, path.Join(state.WaitingDir, name), path.Join(t.Dir, name))
		if err != nil && !errors.Is(err, fs.ErrExist) && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("give the kubelet %s: %w", name, err)
		}
	}
	return t.Files.RemoveAll(ctx, state.WaitingDir)
}

// CheckPhase is phase check-etcd of join: it ends the join before anything
// is started if etcd would refuse this node's member. It changes nothing.
func CheckPhase() workflow.Phase[JoinTask] {
	return workflow.Phase[JoinTask]{
		Name:   "check-etcd",
		Title:  "check that etcd accepts a member",
		Reads:  []string{"Pods of etcd in kube-system", "member list and health of etcd"},
		Hidden: true,
		Skip:   (*JoinTask).external,
		Apply: func(ctx context.Context, t *JoinTask) error {
			_, err := t.own().Check(ctx)
			return err
		},
	}
}

// own returns this node's member for package membership.
func (t *JoinTask) own() *membership.Member {
	return &membership.Member{
		Name: t.NodeName, Address: t.Local.Address,
		Files: t.Files, Disk: t.Disk, DataDir: t.Cluster.Etcd.Local.DataDir, LogDir: t.walDir(),
		Timeouts: t.Timeouts, API: t.API, Dial: t.Etcd, Now: t.Now,
		Find: t.otherMembers,
		Machine: membership.Machine{
			OnDisk: t.onDisk, IsRight: t.isRight, Put: t.put, Halt: t.removePod, Crashed: t.Crashed, Restart: t.Restart,
		},
		Words: t.words(),
		Made:  &t.made,
	}
}

// isRight compares the manifest on disk with the wanted one.
func (t *JoinTask) isRight(ctx context.Context, in etcd.Initial) (bool, error) {
	return t.pod(in).OnDisk(ctx, t.Files, t.Dir)
}

// onDisk reads the initial cluster from the manifest, nil without a manifest.
// It refuses a manifest of another member.
func (t *JoinTask) onDisk(ctx context.Context) (*etcd.Initial, error) {
	flags, err := membership.ReadFlags(ctx, t.Files, t.Dir)
	if err != nil || flags == nil {
		return nil, err
	}
	const name, peer = "name", "initial-advertise-peer-urls"
	if want := membership.PodFlags(t.pod(etcd.Initial{}).Object()); !flags.Is(want(name), want(peer)) {
		return nil, t.otherManifest(flags(name), flags(peer))
	}
	return flags.Initial(), t.checkDataStays(ctx)
}

// put takes an earlier pod away and writes the manifest.
func (t *JoinTask) put(ctx context.Context, in etcd.Initial) error {
	if err := t.removePod(ctx); err != nil {
		return err
	}
	return t.Write(ctx, in)
}

// removePod takes the manifest away, and ends the pod that the kubelet made of
// it. A kubelet that has not heard from its API server yet ends no static pod
// whose manifest went or changed, and starts no other of the same name beside
// it (kubernetes v1.37, pkg/kubelet, deletePod and allowStaticPodStart): the
// new etcd would wait for an API server that waits for this etcd.
func (t *JoinTask) removePod(ctx context.Context) error {
	manifest := staticpod.Path(t.Dir, Name)
	_, err := t.Files.Stat(ctx, manifest)
	seen := err == nil
	if err := t.Files.Remove(ctx, manifest); err != nil {
		return err
	}
	if t.Forget == nil {
		return nil
	}
	if err := t.Forget(ctx, seen); err != nil {
		return fmt.Errorf("stop the etcd of an earlier manifest: %w", err)
	}
	return nil
}

// walDir is where the write-ahead log lies.
func (t *Task) walDir() string {
	l := t.Cluster.Etcd.Local
	if dir, ok := staticpod.Extra(l.ExtraArgs, "wal-dir"); ok {
		return dir
	}
	return nodefiles.WAL(l.DataDir)
}

// otherMembers returns the client URLs of the other nodes' members, or this node's
// own one if it is the only one. It retries until an API server answers.
func (t *JoinTask) otherMembers(ctx context.Context) (urls []string, err error) {
	if t.Endpoints != nil {
		return t.Endpoints, nil
	}
	err = wait.For(ctx, t.Timeouts.KubernetesAPI, wait.Condition{
		What: "the API server lists the pods of etcd", LimitName: "timeouts.kubernetesAPICall",
		Check: func(ctx context.Context) (bool, string, error) {
			var err error
			urls, err = roster.Members(ctx, t.API, t.NodeName)
			if kube.Temporary(err) {
				return false, err.Error(), nil
			}
			return err == nil, "", err
		},
	})
	if err == nil && len(urls) == 0 {
		err = noEndpoints()
	}
	return urls, err
}

// sameHost reports whether two URLs name the same host.
func sameHost(a, b string) bool { return etcd.HostOf(a) == etcd.HostOf(b) && etcd.HostOf(a) != "" }

// retryJoin ends the fixes of every refusal of a join.
const retryJoin = "then run the same join again"

// words are the names and commands for nodes, in a join.
func (t *JoinTask) words() membership.Words {
	w := words()
	w.MakeRoom = faults.Offer(
		faults.Here.Run("if this node need not keep anything", "hactl reset"),
		faults.Here.Run("to keep the data, move it aside", etcd.SetAside(t.Cluster.Etcd.Local.DataDir)))
	w.Logs = faults.Offer(
		faults.Here.Run("see what etcd says", "crictl logs $(crictl ps -a --name etcd -q | head -1)"),
		faults.Here.Run("see what the kubelet says", "journalctl -xeu kubelet"))
	w.Lost = faults.Here.Run("on this node", "hactl reset")
	return w
}

// words are the names and commands that do not depend on a join.
func words() membership.Words {
	return membership.Words{
		Machine: "node", Peer: "control-plane node", Again: retryJoin,
		Remove: "hactl node remove", Leave: "hactl reset",
		Address: "--apiserver-advertise-address ADDRESS", Directory: "etcd.local.dataDir",
		PeerLogs: "systemctl status kubelet, crictl ps -a --name etcd on that node",
		Reach: []string{
			"open port 2379 of the control-plane nodes to this node",
			"see whether etcd runs there: crictl ps -a --name etcd",
		},
	}
}

func (t *JoinTask) otherManifest(name, peer string) error {
	return faults.CodeUnsafe.Fault(fmt.Sprintf("%s is of another etcd member: %s at %s", staticpod.Path(t.Dir, Name), name, peer),
		fmt.Errorf("this node's would be %s at %s", t.NodeName, t.peerURL())).With(
		faults.Here.Run("if the node has got another name or address", "hactl reset").Then(retryJoin),
		faults.Say("if not, give the ones it had: --node-name, --apiserver-advertise-address"))
}

func noEndpoints() error {
	return faults.CodeFailed.Fault("the cluster has no etcd that this node could join",
		fmt.Errorf("no node with the label %s runs a pod of %s or has an address; pods of other nodes are not trusted", config.ControlPlaneRole, Name),
		"wait until the first control-plane node is ready, "+retryJoin,
		fmt.Sprintf("if a control-plane node lacks the label: kubectl label node NAME %s=, %s", config.ControlPlaneRole, retryJoin),
		"if the cluster's etcd is external, ConfigMap kube-system/kubeadm-config must say so: etcd.external")
}
