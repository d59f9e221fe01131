//go:build linux && e2e

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// joinSteps returns the steps of a control plane's join. In etcd-join, the member is added,
// started, synced and promoted.
func joinSteps(t *testing.T, n *nodes.Node) []killStep {
	const prepare = "control-plane-prepare/"
	// A learner does not list the members.
	members := strings.Replace(strings.Join(etcdctlCommand("member", "list"), " "), "127.0.0.1", "cp-1", 1)
	votes := fmt.Sprintf("%s | grep -q ', %s, .*false$'", members, n.Name())
	return slices.Concat(
		atEvents("started", prepare+"download-certs"), // the journal is written
		atEvents("finished", prepare+"download-certs", prepare+"certs", prepare+"kubeconfig", prepare+"control-plane", "kubelet-start"),
		[]killStep{
			// The first sign of the new member is the temporary file of its manifest.
			inPhase("etcd-join", "added", "set -- "+manifestsDir+".etcd.yaml*; [ -e $1 -o -e "+manifestsDir+"etcd.yaml ]"),
			inPhase("etcd-join", "manifest", "[ -e "+manifestsDir+"etcd.yaml ]"),
			inPhase("etcd-join", "has-data", "[ -d /var/lib/etcd/member/wal ]"),
			inPhase("etcd-join", "votes", votes),
		},
		atEvents("finished", "etcd-join", "control-plane-join/mark-control-plane"),
		atEvents("started", "wait-control-plane"),
		[]killStep{seededMoment(t, point{"etcd-join", "started", 2 * time.Second}, point{"wait-control-plane", "started", time.Second})})
}

// resetSteps returns those of a reset.
func resetSteps(t *testing.T) []killStep {
	const remove, cleanup = "remove-etcd-member", "cleanup-node"
	return []killStep{
		{point: point{remove, "started", 0}},
		inPhase(remove, "draining", drainSeen+" || ! pgrep -x kube-apiserver"),
		{point: point{remove, "finished", 0}},
		inPhase(cleanup, "no-manifests", "[ ! -e "+manifestsDir+"kube-scheduler.yaml ]"),
		inPhase(cleanup, "kubelet-stopped", kubeletStoppedSeen),
		{point: point{cleanup, "progress", 0}}, // the first pod is removed
		inPhase(cleanup, "data-moved", "[ ! -d /var/lib/etcd/member ]"),
		inPhase(cleanup, "no-certificates", "[ ! -e /etc/kubernetes/pki/ca.crt ]"),
		inPhase(cleanup, "no-kubelet-files", "[ ! -e /var/lib/kubelet/config.yaml ]"),
		seededMoment(t, point{remove, "started", 300 * time.Millisecond}, point{cleanup, "started", 600 * time.Millisecond}),
	}
}

// TestJoinKill interrupts joins and resets of a control plane after each step, in
// several ways, and runs the same command again: each join must end with exactly the
// right members, each reset with a clean node and without its member. Another control
// plane must accept writes all the time.
func TestJoinKill(t *testing.T) {
	controlPlanes := 2
	if soak() {
		controlPlanes = 3
	}
	lab := start(t, nodes.Options{Name: "joinkill", ControlPlanes: controlPlanes, LoadBalancers: 1})
	r := initialized(t, lab)
	if err := lab.PodNetwork(t.Context(), podCIDR); err != nil {
		t.Fatal(err)
	}
	k := &killing{lab: lab, node: lab.Node(fmt.Sprintf("cp-%d", controlPlanes)), r: r}
	for i := 1; i <= controlPlanes; i++ {
		k.with = append(k.with, fmt.Sprintf("cp-%d", i))
	}
	k.without = k.with[:controlPlanes-1]
	if soak() {
		mustJoin(t, lab.Node("cp-2"), r)
	}
	w := startWriter(t, lab.Node("cp-1"), lab.Endpoint())
	defer w.stop()
	t.Run("Interrupt", k.interruptJoin)
	t.Run("PowerCut", k.powerCutJoin)
	joins, resets := sample(t, joinSteps(t, k.node)), sample(t, resetSteps(t))
	rounds := max(len(joins), len(resets))
	for i := range rounds {
		p, q := joins[i%len(joins)], resets[i%len(resets)]
		if !t.Run("Join/"+p.String(), func(t *testing.T) { k.join(t, p) }) {
			k.startOver(t)
			continue
		}
		if !t.Run("Reset/"+q.String(), func(t *testing.T) { k.reset(t, q) }) {
			k.startOver(t)
		}
	}
	t.Logf("%d joins and %d resets were killed", k.joins, k.resets)
	if inTime := min(k.joins, k.resets); inTime < 3 || soak() && inTime < rounds*5/6 {
		t.Error("too few runs were killed in time")
	}
}

// killing is a cluster that one node repeatedly joins and leaves.
type killing struct {
	lab           *nodes.Lab
	node          *nodes.Node
	r             initResult
	with, without []string // the members with the node and without it

	joins, resets int // number of killed runs
}

// join kills a join and runs it again.
func (k *killing) join(t *testing.T, s killStep) {
	o := interruptAfter(t, k.node, s, func(r *running) { r.signal(syscall.SIGKILL) }, k.joinArgs()...)
	k.joins += killed(t, o)
	k.checkJoined(t)
}

// killed returns 1 for a killed run. On a fast machine, a run may end before it is
// killed.
func killed(t *testing.T, o outcome) int {
	t.Helper()
	switch o.code {
	case 128 + int(syscall.SIGKILL):
		return 1
	case 0:
		t.Log("the run ended before it was killed")
	default:
		t.Fatalf("exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	return 0
}

func (k *killing) joinArgs() []string { return append(joinCommand(k.r, k.node)[1:], "-o", "json") }

// checkJoined runs the same join again and checks the cluster.
func (k *killing) checkJoined(t *testing.T) {
	t.Helper()
	o := mustJoin(t, k.node, k.r)
	if t.Failed() {
		t.FailNow()
	}
	t.Logf("the second run took %.1f s", o.took.Seconds())
	cp := k.lab.Node("cp-1")
	healthyMembers(t, cp, k.with...)
	// The node's own API server answers from its own member of etcd.
	own := "https://" + k.node.Address().String() + ":6443"
	if got := kubectl(t, k.node, "--server", own, "get", "--raw", "/readyz"); got != "ok" {
		t.Errorf("/readyz answers %q", got)
	}
	if err := k.node.CheckLeftovers(t.Context(), "/"); err != nil {
		t.Error(err)
	}
	node := kubectl(t, cp, "get", "node", k.node.Name(), "-o", "jsonpath={.metadata.labels}{.spec.taints}")
	if !strings.Contains(node, "node-role.kubernetes.io/control-plane") || !strings.Contains(node, "NoSchedule") {
		t.Errorf("the node has the labels and taints %s", node)
	}
}

// reset kills a reset and runs it again.
func (k *killing) reset(t *testing.T, s killStep) {
	o := interruptAfter(t, k.node, s, func(r *running) { r.signal(syscall.SIGKILL) }, "reset", "--force", "-o", "json")
	k.resets += killed(t, o)
	if o := hactl(t, k.node, "reset", "--force"); o.code != 0 {
		t.Fatalf("the second run: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	k.checkReset(t)
}

// checkReset checks that the node is clean and its member is gone.
func (k *killing) checkReset(t *testing.T) {
	t.Helper()
	isClean(t, k.node)
	backups := must(t, k.node, "sh", "-c", "ls -d /var/lib/etcd/backup-* /var/lib/etcd-backup-* 2>/dev/null; rm -rf /var/lib/etcd/backup-* /var/lib/etcd-backup-*")
	if len(strings.Fields(backups)) != 1 {
		t.Errorf("the data of etcd was moved to %q", backups)
	}
	cp := k.lab.Node("cp-1")
	healthyMembers(t, cp, k.without...)
	if got := kubectl(t, cp, "get", "--raw", "/readyz"); got != "ok" {
		t.Errorf("/readyz answers %q", got)
	}
}

// startOver wipes the node after a failure.
func (k *killing) startOver(t *testing.T) {
	wipe(t, k.lab, k.node)
	hactl(t, k.lab.Node("cp-1"), "node", "remove", k.node.Name(), "--force")
}

// interruptJoin hangs up during etcd-join, as when an SSH session is lost: the join must
// roll back what other nodes can see.
func (k *killing) interruptJoin(t *testing.T) {
	o := interruptAt(t, k.node, point{"etcd-join", "started", 300 * time.Millisecond}, func(r *running) { r.signal(syscall.SIGHUP) }, k.joinArgs()...)
	if o.code != 130 {
		t.Errorf("exit code %d, want 130\n%s%s", o.code, o.stdout, o.stderr)
	}
	healthyMembers(t, k.lab.Node("cp-1"), k.without...)
	k.checkJoined(t)
}

// powerCutJoin cuts the node's power in the same phase. The node is then removed like a
// lost machine.
func (k *killing) powerCutJoin(t *testing.T) {
	k.resetUnderLoad(t)
	interruptAt(t, k.node, point{"etcd-join", "started", 600 * time.Millisecond}, func(*running) {
		if err := k.node.PowerOff(t.Context()); err != nil {
			t.Error(err)
		}
	}, k.joinArgs()...)
	if err := k.node.Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := k.lab.PodNetwork(t.Context(), podCIDR); err != nil {
		t.Fatal(err)
	}
	k.checkJoined(t)
	k.resetUnderLoad(t)
}

// resetUnderLoad takes the node out of the cluster, which its clients must not notice.
func (k *killing) resetUnderLoad(t *testing.T) {
	underLoad(t, k.lab, "reset", 1, func() {
		if o := mustHactl(t, k.node, "reset", "--force"); strings.Contains(o.stderr, "without being drained") {
			t.Error(o.stderr)
		}
	})
	k.checkReset(t)
}
