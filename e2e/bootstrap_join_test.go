//go:build linux && e2e

package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// limitRefused is how long a join may take until it is refused.
const limitRefused = 10 * time.Second

// TestJoin creates a cluster of three control planes and a worker, loses a control
// plane, and replaces it. The subtests run in order.
func TestJoin(t *testing.T) {
	lab := start(t, nodes.Options{Name: "join", ControlPlanes: 4, Workers: 1, LoadBalancers: 1})
	cp := lab.Node("cp-1")
	p := openPage(t, lab, "node-by-node.md")
	p.section(t, "1. Create the first control plane")
	r := p.joins(t, lab.Endpoint())
	w := startWriter(t, cp, lab.Endpoint())
	defer w.stop()
	if !t.Run("AtOnce", func(t *testing.T) { p.atOnce(t, "2. Join the other nodes") }) {
		return
	}
	network(t, lab)
	t.Run("Members", func(t *testing.T) { healthyMembers(t, cp, "cp-1", "cp-2", "cp-3") })
	t.Run("Again", func(t *testing.T) { joinAgain(t, lab, r, "cp-2", "worker-1") })
	t.Run("Status", func(t *testing.T) { p.section(t, "3. Check the result") })
	checkNotContacted := hostile(t, lab, "worker-1")
	t.Run("OneDead", func(t *testing.T) { oneDead(t, p, r) })
	t.Run("Reset", func(t *testing.T) { resets(t, lab) })
	t.Run("HostileWorker", checkNotContacted)
}

// joinAgain runs the same command on joined nodes: nothing may change.
func joinAgain(t *testing.T, lab *nodes.Lab, r initResult, names ...string) {
	// These phases run a check each time, or only contain others.
	looks := strings.Fields(`discovery claim preflight wait-control-plane control-plane-prepare control-plane-prepare/certs
		control-plane-prepare/kubeconfig control-plane-prepare/control-plane control-plane-join
		check check/start check/probe check/finish`)
	for _, name := range names {
		n := lab.Node(name)
		before := machineFiles(t, n)
		o := mustJoin(t, n, r, "-o", "json")
		t.Logf("%s again took %.1f s", name, o.took.Seconds())
		for _, e := range events(t, o.stdout) {
			if e.Kind == "finished" && !slices.Contains(looks, e.Phase) {
				t.Errorf("%s, second run: %s changed something", name, e.Phase)
			}
		}
		after := machineFiles(t, n)
		// The first check that passes makes this directory for its record. Other files in it still count.
		delete(before, "/var/lib/hactl")
		delete(after, "/var/lib/hactl")
		if diff := cmp.Diff(before, after); diff != "" {
			t.Errorf("%s again: -before +after\n%s", name, diff)
		}
	}
}

// remove removes a lost node from the cluster.
func remove(t *testing.T, from *nodes.Node, name string) {
	t.Helper()
	o := hactl(t, from, "node", "remove", name)
	if o.code != 0 {
		t.Fatalf("node remove %s: exit code %d\n%s%s", name, o.code, o.stdout, o.stderr)
	}
	t.Logf("node remove %s took %.1f s", name, o.took.Seconds())
}

// resets resets a joined control plane.
func resets(t *testing.T, lab *nodes.Lab) {
	n, cp := lab.Node("cp-4"), lab.Node("cp-1")
	o := hactl(t, n, "reset", "--force")
	if o.code != 0 {
		t.Fatalf("reset: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	t.Logf("the reset took %.1f s\n%s%s", o.took.Seconds(), o.stdout, o.stderr)
	isClean(t, n)
	healthyMembers(t, cp, "cp-1", "cp-2")
}

// oneDead powers cp-3 off: a join must be refused within seconds, naming the command
// that helps. Then that command must work.
func oneDead(t *testing.T, p *page, r initResult) {
	lab := p.lab
	cp, dead := lab.Node("cp-1"), lab.Node("cp-3")
	if err := dead.PowerOff(t.Context()); err != nil {
		t.Fatal(err)
	}
	if o := hactl(t, cp, "status"); o.code != 1 || o.took > budget.Time(5*time.Second) || !strings.Contains(o.stdout, "hactl node remove cp-3") {
		t.Errorf("status with a dead member: exit code %d after %.1f s\n%s%s", o.code, o.took.Seconds(), o.stdout, o.stderr)
	}
	o := joins(t, lab.Node("cp-4"), r)
	if o.code == 0 || o.took > budget.Time(limitRefused) || !strings.Contains(o.stderr, "hactl node remove cp-3") {
		t.Errorf("join with a dead member: exit code %d after %.1f s\n%s%s", o.code, o.took.Seconds(), o.stdout, o.stderr)
	}
	t.Logf("the join was refused after %.1f s", o.took.Seconds())
	healthyMembers(t, cp, "cp-1", "cp-2", "cp-3")
	p.section(t, "Replace a lost control plane")
	healthyMembers(t, cp, "cp-1", "cp-2")
	t.Run("DryRun", func(t *testing.T) { checkJoinDryRun(t, lab.Node("cp-4"), cp, joinCommand(r, lab.Node("cp-4"))) })
	healthyMembers(t, cp, "cp-1", "cp-2", "cp-4")
	if got := kubectl(t, cp, "get", "node", "cp-3", "--ignore-not-found", "-o", "name"); got != "" {
		t.Errorf("%s still exists", got)
	}
}
