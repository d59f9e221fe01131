//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/load"
	"github.com/hactl/hactl/e2e/nodes"
)

type plannedStep struct{ Node, Command string }

// chain is a cluster on its way through several releases.
type chain struct {
	lab    *nodes.Lab
	admin  []byte   // a kubeconfig
	rows   []string // the figures of each step
	ledger load.Ledger
}

// TestUpgradeChain takes a cluster of kubeadm v1.30 to v1.37 under load, with the commands of its
// first plan.
func TestUpgradeChain(t *testing.T) {
	const manifest, manual = "/etc/kubernetes/manifests/kube-scheduler.yaml", "--kube-api-burst=123"
	lab := startBalanced(t, nodes.Options{Name: "chain", Workers: 1, From: "v1.30", To: "v1.37"})
	cp, worker := lab.Node("cp-1"), lab.Node("worker-1")
	all := []*nodes.Node{cp, lab.Node("cp-2"), lab.Node("cp-3"), worker}
	var kubelets []plannedStep
	for _, n := range all {
		moveKubelet(t, n)
		kubelets = append(kubelets, plannedStep{n.Name(), "hactl upgrade node --kubelet --drain"})
	}
	madeByKubeadm(t, lab, lab.Versions().Kubernetes)
	must(t, cp, "sed", "-i", "s/    - --leader-elect=true/&\\n    - "+manual+"/", manifest)
	must(t, worker, "sh", "-c", "echo 'maxPods: 99' >> /var/lib/kubelet/config.yaml")
	c := &chain{lab: lab, admin: []byte(must(t, cp, "cat", "/etc/kubernetes/admin.conf"))}
	c.awaitPods(t)
	defer func() { t.Logf("step, seconds, requests, failed:\n%s", strings.Join(c.rows, "\n")) }()

	target := lab.Upgrades()[len(lab.Upgrades())-1]
	var plan struct {
		Problems []string
		Path     []struct {
			Version string
			Steps   []plannedStep
		}
	}
	result(t, c.run(t, cp, "hactl upgrade plan -o json "+target.Kubernetes), &plan)
	if len(plan.Path) != len(lab.Upgrades()) || len(plan.Problems) > 0 {
		t.Errorf("the plan: %+v", plan)
	}
	for i, hop := range plan.Path {
		c.measure(t, hop.Version, func() { c.follow(t, hop.Steps) })
		if i == 3 {
			c.measure(t, "replace cp-3", func() { c.replace(t, lab.Node("cp-3")) })
		}
	}
	c.measure(t, "kubelets", func() { c.follow(t, kubelets) })

	for _, n := range all {
		runsKubeadmRelease(t, n, target)
	}
	must(t, cp, "pgrep", "-f", "--", "^kube-scheduler .*"+manual)
	if got := kubectl(t, cp, "get", "node", worker.Name(), "-o", "jsonpath={.status.capacity.pods}"); got != "99" {
		t.Errorf("the worker takes %s pods", got)
	}
	if o := hactl(t, lab.Node("cp-2"), "diff"); o.code != 0 {
		t.Errorf("hactl diff on an untouched node: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	healthyStatus(t, cp)
}

// awaitPods waits until the API shows the static pods of three control planes.
func (c *chain) awaitPods(t *testing.T) {
	eventually(t, 2*time.Minute, "all mirror pods", func() (bool, string) {
		o := run(t, c.lab.Node("cp-1"), "env", admin, "kubectl", "-n", "kube-system", "get", "pods", "-l", "tier=control-plane", "-o", "name")
		return len(strings.Fields(o.stdout)) == 3*4, o.stdout + o.stderr
	})
}

// measure runs a step under load, and checks that all acknowledged writes so far are there.
func (c *chain) measure(t *testing.T, what string, do func()) {
	l, err := loadProfile().Start(t.Context(), c.admin, c.lab.Endpoint(), c.lab.Dial)
	if err != nil {
		t.Fatal(err)
	}
	stop, began := c.ledger.Write(t.Context(), l), time.Now()
	do()
	took := time.Since(began)
	stop()
	r := l.Stop()
	t.Logf("%s took %.0f s: %s", what, took.Seconds(), r)
	c.rows = append(c.rows, fmt.Sprintf("%-14s %4.0f %6d %3d", what, took.Seconds(), r.Requests, len(r.Failed)))
	count, err := c.ledger.Verify(t.Context(), l)
	if t.Logf("%d acknowledged writes are checked", count); err != nil || len(r.Failed) > r.Requests/100 {
		t.Errorf("%s: %d of %d requests failed; the writes: %v", what, len(r.Failed), r.Requests, err)
	}
}

// follow runs steps in order. Those that only follow the first control plane run together: hactl
// makes them take turns.
func (c *chain) follow(t *testing.T, steps []plannedStep) {
	var together sync.WaitGroup
	defer together.Wait()
	for _, s := range steps {
		if s.Command == "hactl upgrade node" {
			together.Go(func() { c.run(t, c.lab.Node(s.Node), s.Command) })
			continue
		}
		together.Wait()
		c.run(t, c.lab.Node(s.Node), strings.Replace(s.Command, "--kubelet", "--kubelet --replace-kubelet --mirror "+build.MirrorDir, 1))
	}
}

func (c *chain) run(t *testing.T, n *nodes.Node, command string) string {
	o := run(t, n, strings.Fields(command)...)
	t.Logf("%s# %s: %.0f s\n%s%s", n.Name(), command, o.took.Seconds(), o.stderr, o.stdout)
	if o.code != 0 {
		t.Errorf("exit code %d", o.code)
	}
	return o.stdout
}

// replace empties a control plane, and joins it as a new member.
func (c *chain) replace(t *testing.T, n *nodes.Node) {
	c.run(t, n, "hactl reset --force")
	c.run(t, n, c.run(t, c.lab.Node("cp-1"), "hactl token create --control-plane"))
	network(t, c.lab)
	c.awaitPods(t)
}
