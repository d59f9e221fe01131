//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// joinPoints returns moments of a whole join of a control plane: both ends of every
// phase, and moments in phases that write or wait. In etcd-join, the member is added,
// started, synced and promoted.
func joinPoints() []point {
	list := phaseEnds([]string{
		"discovery", "claim", "preflight", "control-plane-prepare/download-certs", "control-plane-prepare/certs",
		"control-plane-prepare/kubeconfig", "control-plane-prepare/control-plane", "kubelet-start",
	})
	list = append(list, phaseMoments("etcd-join", 1, 50, 100, 200, 300, 450, 600, 800, 1000, 1300, 1600, 2000)...)
	list = append(list, point{"etcd-join", "finished", 0})
	list = append(list, phaseEnds([]string{"control-plane-join/mark-control-plane"})...)
	list = append(list, phaseMoments("wait-control-plane", 1, 300, 1000)...)
	return list
}

// resetPoints returns such moments of a reset.
func resetPoints() []point {
	list := phaseEnds([]string{"preflight"})
	list = append(list, phaseMoments("remove-etcd-member", 1, 20, 50, 100, 150, 200, 300)...)
	list = append(list, point{"remove-etcd-member", "finished", 0})
	var later []int
	for ms := 5; ms < 600; ms = ms*7/6 + 1 {
		later = append(later, ms)
	}
	return append(list, phaseMoments("cleanup-node", later...)...)
}

// phaseEnds returns both ends of the phases.
func phaseEnds(phases []string) []point {
	var list []point
	for _, p := range phases {
		list = append(list, point{p, "started", 0}, point{p, "finished", 0})
	}
	return list
}

// phaseMoments returns moments of a phase, in milliseconds after its start.
func phaseMoments(phase string, later ...int) []point {
	list := []point{{phase, "started", 0}}
	for _, ms := range later {
		list = append(list, point{phase, "started", time.Duration(ms) * time.Millisecond})
	}
	return list
}

// TestJoinKill interrupts joins and resets of a control plane at many moments, in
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
	joins, resets := sample(t, joinPoints()), sample(t, resetPoints())
	for i := range max(len(joins), len(resets)) {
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
	_, parts := shardPart(t)
	if least := 3; k.joins < least || k.resets < least || soak() && min(k.joins, k.resets) < 30/parts {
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
func (k *killing) join(t *testing.T, p point) {
	o := interruptAt(t, k.node, p, func(r *running) { r.signal(syscall.SIGKILL) }, k.joinArgs()...)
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
	if left := must(t, k.node, "find", "/", "-xdev", "-name", "*.hactl-*"); left != "" {
		t.Errorf("found half-written files: %s", left)
	}
	node := kubectl(t, cp, "get", "node", k.node.Name(), "-o", "jsonpath={.metadata.labels}{.spec.taints}")
	if !strings.Contains(node, "node-role.kubernetes.io/control-plane") || !strings.Contains(node, "NoSchedule") {
		t.Errorf("the node has the labels and taints %s", node)
	}
}

// reset kills a reset and runs it again.
func (k *killing) reset(t *testing.T, p point) {
	o := interruptAt(t, k.node, p, func(r *running) { r.signal(syscall.SIGKILL) }, "reset", "--force", "-o", "json")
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
