//go:build linux && e2e

package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestHighAvailability follows the page on virtual addresses with configuration files:
// three control planes that run the load balancers, and a worker. The control plane
// with the address fails and recovers. The subtests run in order.
func TestHighAvailability(t *testing.T) {
	lab := start(t, nodes.Options{Name: "ha", ControlPlanes: 3, Workers: 1})
	h := &highAvailability{page: openPage(t, lab, "load-balancer.md"), balancers: balancers{
		lab: lab, cp: lab.Node("worker-1"), hosts: []*nodes.Node{lab.Node("cp-1"), lab.Node("cp-2"), lab.Node("cp-3")},
		vip: nodes.SpareAddress.String(), endpoint: virtualEndpoint(),
	}}
	for _, sub := range []struct {
		name string
		test func(*testing.T)
	}{
		{"Init", h.first},
		{"Join", h.join},
		{"Again", h.again},
		{"Sandbox", h.sandbox},
		{"SlowServers", h.slowServers},
		{"Takeover", h.takeover},
		{"Upgrade", h.upgrade},
		{"Leaves", h.resets},
	} {
		if sub.name == "Upgrade" && !soak() {
			continue // a new API server is on trial for 35 s
		}
		if !t.Run(sub.name, sub.test) {
			return
		}
	}
}

// waitSingleHolder waits until exactly one control plane has the address.
func (h *highAvailability) waitSingleHolder(t *testing.T) {
	t.Helper()
	eventually(t, 10*time.Second, "one control plane to hold the address", func() (bool, string) {
		var holders []string
		for _, n := range h.hosts {
			if n.Running() && strings.Contains(must(t, n, "ip", "-o", "address"), " "+h.vip+"/") {
				holders = append(holders, n.Name())
			}
		}
		return len(holders) == 1, strings.Join(holders, ", ")
	})
}

type highAvailability struct {
	balancers
	page *page
}

func (h *highAvailability) first(t *testing.T) {
	h.page.section(t, "Create the first control plane")
	h.check(t, check{want: "good", address: h.endpoint})
	if n := h.holder(t); n == nil || n.Name() != "cp-1" {
		t.Errorf("cp-1 is the only control plane, but the address is held by %s", nodeName(n))
	}
}

// join joins all nodes at once: the address must answer all the time.
func (h *highAvailability) join(t *testing.T) {
	g := h.measure(t, func() { h.page.section(t, "Join the other nodes") })
	t.Logf("while three nodes joined, clients were cut off for %.1f s", g.Seconds)
	g.open = false // the joins may outlast the measurement; the page checks the address after them
	g.check(t)
	if t.Failed() {
		return
	}
	network(t, h.lab)
	h.waitServers(t, "cp-1", "cp-2", "cp-3")
	h.page.section(t, "Check the virtual address")
	priorities := map[string]bool{}
	for _, n := range h.hosts {
		priorities[must(t, n, "grep", "-E", "^ +priority", "/etc/keepalived/keepalived.conf")] = true
	}
	if len(priorities) != len(h.hosts) {
		t.Errorf("the priorities are not distinct: %v", priorities)
	}
	if h.hasBalancerFiles(t, h.lab.Node("worker-1")) {
		t.Error("the worker has a load balancer")
	}
}

// hasBalancerFiles reports whether a node has load balancer files that hactl wrote.
func (h *highAvailability) hasBalancerFiles(t *testing.T, n *nodes.Node) bool {
	t.Helper()
	return run(t, n, "sh", "-c", "grep -lq 'Written by hactl' /etc/haproxy/haproxy.cfg /etc/keepalived/keepalived.conf /etc/systemd/system/hactl-lb-sync.service").code == 0
}

// waitServers waits until all running control planes forward connections to these.
func (h *highAvailability) waitServers(t *testing.T, names ...string) {
	t.Helper()
	all := h.hosts
	defer func() { h.hosts = all }()
	h.hosts = slices.DeleteFunc(slices.Clone(all), func(n *nodes.Node) bool { return !slices.Contains(names, n.Name()) })
	h.waitListed(t, names...)
}

// again runs the phase again on all control planes: nothing may change.
func (h *highAvailability) again(t *testing.T) {
	for name, args := range map[string][]string{
		"cp-1": {"init", "phase", "load-balancer", "all", "--config=/root/cluster.yaml"},
		"cp-2": {"join", "phase", "load-balancer", "all", "--control-plane"},
	} {
		n := h.lab.Node(name)
		before := h.state(t, n)
		o := hactl(t, n, append(args, "-o", "json")...)
		if o.code != 0 {
			t.Fatalf("%s: exit code %d\n%s%s", name, o.code, o.stdout, o.stderr)
		}
		for _, e := range events(t, o.stdout) {
			if strings.HasPrefix(e.Phase, "load-balancer/") && e.Kind == "finished" {
				t.Errorf("%s: %s changed something", name, e.Phase)
			}
		}
		if after := h.state(t, n); after != before {
			t.Errorf("%s before\n%s\nafter\n%s", name, before, after)
		}
	}
}

// sandbox checks what the unit that follows the control planes may do. The subtests
// before it have shown that it still updates the lists, with reloads of HAProxy.
func (h *highAvailability) sandbox(t *testing.T) {
	const conf = "/var/lib/hactl/lb/sync.conf"
	for _, n := range h.hosts {
		unit := checkSandbox(t, n, "hactl-lb-sync.service")
		if command := must(t, n, "cat", "/etc/systemd/system/hactl-lb-sync.service"); strings.Contains(command, "admin.conf") {
			t.Errorf("%s: the unit has the administrator's kubeconfig:\n%s", n.Name(), command)
		}
		for _, path := range []string{"/etc/kubernetes/admin.conf", "/var/lib/kubelet/config.yaml"} {
			if o := run(t, n, slices.Concat(unit, []string{"cat", path})...); o.code == 0 {
				t.Errorf("%s: the unit can read %s", n.Name(), path)
			}
		}
		as := []string{"kubectl", "--kubeconfig", conf}
		must(t, n, slices.Concat(as, []string{"get", "endpointslice", "kubernetes", "-n", "default"})...)
		for _, args := range [][]string{{"get", "endpointslices", "-A"}, {"get", "nodes"}, {"get", "secrets", "-n", "kube-system"}} {
			if o := run(t, n, slices.Concat(as, args)...); o.code == 0 || !strings.Contains(o.stderr, "orbidden") {
				t.Errorf("%s: the unit's user may %v: %s%s", n.Name(), args, o.stdout, o.stderr)
			}
		}
	}
}

// takeover powers the control plane with the address off and on again.
func (h *highAvailability) takeover(t *testing.T) {
	rounds := repetitions()
	worst := 0.0
	for round := range rounds {
		n := h.holder(t)
		if n == nil {
			t.Fatal("no control plane holds the address")
		}
		off := h.measure(t, func() {
			if err := n.PowerOff(t.Context()); err != nil {
				t.Error(err)
			}
		})
		taken := h.holder(t)
		on := h.measure(t, func() {
			if err := n.Boot(t.Context()); err != nil {
				t.Error(err)
			}
		})
		t.Logf("round %d: %s off: cut off for %.1f s, then %s had the address; %s on again: %.1f s",
			round+1, n.Name(), off.Seconds, nodeName(taken), n.Name(), on.Seconds)
		worst = max(worst, off.Seconds, on.Seconds)
		off.check(t)
		on.check(t)
		eventually(t, 60*time.Second, n.Name()+" to serve again", func() (bool, string) {
			o := run(t, n, "systemctl", "is-active", "haproxy", "keepalived", "hactl-lb-sync")
			ready := run(t, n, "curl", "-skf", "https://"+n.Address().String()+":6443/readyz")
			return o.code == 0 && ready.code == 0, o.stdout + ready.stdout
		})
		h.waitServers(t, "cp-1", "cp-2", "cp-3")
	}
	t.Logf("%d times off and on: cut off for %.1f s at most", rounds, worst)
}

// upgrade replaces the static pods of the control plane with the address, as an upgrade to
// another version does, while clients use the address.
func (h *highAvailability) upgrade(t *testing.T) {
	n := h.holder(t)
	must(t, n, "mkdir", "-p", "/root/patches")
	for _, name := range []string{"etcd", "kube-apiserver", "kube-scheduler", "kube-controller-manager"} {
		patch := []byte(`{"metadata": {"annotations": {"example.com/restarted": "yes"}}}`)
		if err := n.WriteFile(t.Context(), "/root/patches/"+name+"+merge.json", patch, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	underLoadAt(t, h.lab, h.endpoint, "upgrade of the node with the address", 1, func() {
		o := mustHactl(t, n, "upgrade", "apply", h.lab.Versions().Kubernetes, "--patches", "/root/patches")
		t.Logf("upgrade took %.1f s\n%s%s", o.took.Seconds(), o.stderr, o.stdout)
	})
	if pods := must(t, n, "sh", "-c", "grep -c example.com/restarted /etc/kubernetes/manifests/*.yaml"); strings.Count(pods, ":1") != 4 {
		t.Errorf("not all components were replaced:\n%s", pods)
	}
}

func nodeName(n *nodes.Node) string {
	if n == nil {
		return "nobody"
	}
	return n.Name()
}

// resets resets the control plane with the address: the address must move, and the
// lists of servers must be updated.
func (h *highAvailability) resets(t *testing.T) {
	n := h.holder(t)
	g := h.measure(t, func() {
		if o := hactl(t, n, "reset", "--force"); o.code != 0 {
			t.Errorf("reset: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
		}
	})
	t.Logf("%s, which had the address, was reset: cut off for %.1f s", n.Name(), g.Seconds)
	g.check(t)
	if h.hasBalancerFiles(t, n) || run(t, n, "test", "-e", "/var/lib/hactl/lb/sync.conf").code == 0 {
		t.Error("the node still has its load balancer files")
	}
	var left []string
	for _, other := range h.hosts {
		if other != n {
			left = append(left, other.Name())
		}
	}
	h.waitServers(t, left...)
	if now := h.holder(t); now == nil || now == n {
		t.Errorf("the address is held by %s", nodeName(now))
	}
}
