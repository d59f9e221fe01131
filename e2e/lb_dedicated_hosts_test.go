//go:build linux && e2e

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestLoadBalancers sets up two hosts with HAProxy, Keepalived and a virtual address
// before the cluster exists, creates the cluster, and lets the hosts fail one after
// the other. The subtests run in order.
func TestLoadBalancers(t *testing.T) {
	lab := start(t, nodes.Options{Name: "lb", ControlPlanes: 2, LoadBalancers: 2})
	b := &balancers{
		lab: lab, cp: lab.Node("cp-1"), hosts: []*nodes.Node{lab.Node("lb-1"), lab.Node("lb-2")},
		vip: nodes.SpareAddress.String(), endpoint: nodes.SpareAddress.String() + ":6443",
	}
	b.doc = openPage(t, lab, "load-balancer.md")
	t.Run("FilesAccepted", b.filesAccepted)
	t.Run("Refuses", b.refuses)
	if !t.Run("Install", b.install) {
		return
	}
	t.Run("SecondGroup", b.secondGroup)
	t.Run("LeavesWhatRuns", b.leavesWhatRuns)
	t.Run("ChecksAsUnit", b.checksAsUnit)
	if !t.Run("Init", b.init) {
		return
	}
	t.Run("Sync", b.sync)
	t.Run("Answers", b.answers)
	t.Run("Failover", b.failover)
	t.Run("Leaves", b.leaves)
	t.Run("Nginx", b.nginx)
}

// servers returns the flags that name all control planes.
func (b *balancers) servers() []string {
	var flags []string
	for _, n := range b.lab.Nodes() {
		if n.Role() == nodes.ControlPlane {
			flags = append(flags, fmt.Sprintf("--server=%s=%s:6443", n.Name(), n.Address()))
		}
	}
	return flags
}

// balancerFlag returns the flag that names both hosts.
func (b *balancers) balancerFlag() string {
	return fmt.Sprintf("--balancer=%s,%s", b.hosts[0].Address(), b.hosts[1].Address())
}

// filesAccepted tests hactl's rendered files with the real programs.
func (b *balancers) filesAccepted(t *testing.T) {
	n := b.hosts[0]
	cases := map[string]struct {
		flags []string
		test  string
	}{
		"haproxy":    {b.servers(), "haproxy -c -f"},
		"nginx":      {b.servers(), "nginx -t -c"},
		"keepalived": {[]string{"--virtual-ip=" + b.vip + "/24", b.balancerFlag(), "--unicast"}, "keepalived -t -f"},
	}
	for program, c := range cases {
		for _, more := range []string{"--check=readyz", "--check=tcp"} {
			o := hactl(t, n, append([]string{"lb", "render", program, more}, c.flags...)...)
			if o.code != 0 {
				t.Fatalf("%s: exit code %d\n%s", program, o.code, o.stderr)
			}
			if err := n.WriteFile(t.Context(), "/tmp/rendered", []byte(o.stdout), 0o644); err != nil {
				t.Fatal(err)
			}
			if o := run(t, n, append(strings.Fields(c.test), "/tmp/rendered")...); o.code != 0 {
				t.Errorf("%s /tmp/rendered (%s): exit code %d\n%s%s", c.test, more, o.code, o.stdout, o.stderr)
			}
		}
	}
}

// checksAsUnit checks that HAProxy tests a new file in the mode and with the variables
// of its unit: a condition could otherwise hide a part of the file from the test.
func (b *balancers) checksAsUnit(t *testing.T) {
	const file = "/etc/haproxy/haproxy.cfg.hactl-new"
	n := b.hosts[0]
	o := mustHactl(t, n, "lb", "install", "haproxy", "--endpoint", b.endpoint, "--server=cp-9=10.77.0.9:6443", "--dry-run")
	for _, part := range []string{"env CONFIG=/etc/haproxy/haproxy.cfg ", " haproxy -Ws -c -f " + file} {
		if !strings.Contains(o.stdout, part) {
			t.Errorf("the dry run does not show %q:\n%s", part, o.stdout)
		}
	}
	hidden := must(t, n, "cat", "/etc/haproxy/haproxy.cfg") + "\n.if defined(CONFIG)\nnonsense\n.endif\n"
	if err := n.WriteFile(t.Context(), file, []byte(hidden), 0o644); err != nil {
		t.Fatal(err)
	}
	must(t, n, "haproxy", "-c", "-f", file)
	if o := run(t, n, "env", "CONFIG=/etc/haproxy/haproxy.cfg", "haproxy", "-Ws", "-c", "-f", file); o.code == 0 {
		t.Error("HAProxy does not see what the condition hides")
	}
	must(t, n, "rm", file)
}

// refuses checks that hactl does not replace the lab's own load balancer: its file
// was not written by hactl, and its port is in use.
func (b *balancers) refuses(t *testing.T) {
	n := b.hosts[0]
	before := b.state(t, n)
	for name, c := range map[string]struct {
		args []string
		code int
		says string
	}{
		"Foreign":   {[]string{"haproxy"}, 5, "was not written by hactl"},
		"PortTaken": {[]string{"nginx"}, 3, "port 6443 is taken by haproxy"},
	} {
		if o := hactl(t, n, append(append([]string{"lb", "install"}, c.args...), b.servers()...)...); o.code != c.code || !strings.Contains(o.stderr, c.says) {
			t.Errorf("%s: exit code %d, want %d and %q\n%s", name, o.code, c.code, c.says, o.stderr)
		}
	}
	if diff := cmp.Diff(before, b.state(t, n)); diff != "" {
		t.Errorf("the running load balancer: -before +after\n%s", diff)
	}
}

// secondGroup checks that a group for another address does not start with the router ID of the first one.
func (b *balancers) secondGroup(t *testing.T) {
	o := hactl(t, b.cp, "lb", "install", "keepalived", "--endpoint=10.77.0.6:6443", "--state=MASTER")
	if o.code != 3 || !strings.Contains(o.stderr, "router ID 51") || !strings.Contains(o.stderr, "advertises it for "+b.vip) {
		t.Errorf("exit code %d, want 3 and the other group\n%s", o.code, o.stderr)
	}
	if run(t, b.cp, "systemctl", "is-active", "--quiet", "keepalived").code == 0 {
		t.Error("Keepalived has started")
	}
}

// state returns the load balancer's processes and the digests of its files.
func (b *balancers) state(t *testing.T, n *nodes.Node) string {
	t.Helper()
	return must(t, n, "sh", "-c", "systemctl show -p MainPID -p ActiveState haproxy keepalived nginx; md5sum $(find /etc/haproxy /etc/keepalived /etc/nginx -type f | sort)")
}

// install sets up both hosts before the cluster exists.
func (b *balancers) install(t *testing.T) {
	var group sync.WaitGroup
	for _, n := range b.hosts {
		group.Go(func() {
			flags := append([]string{"--endpoint=" + b.endpoint, "--force"}, b.servers()...)
			for _, args := range [][]string{
				append([]string{"lb", "install", "haproxy"}, flags...),
				{"lb", "install", "keepalived", "--endpoint=" + b.endpoint, b.balancerFlag()},
			} {
				o := hactl(t, n, args...)
				t.Logf("%s on %s took %.1f s", args[2], n.Name(), o.took.Seconds())
				if o.code != 0 {
					t.Errorf("%s: exit code %d\n%s%s", n.Name(), o.code, o.stdout, o.stderr)
				}
			}
		})
	}
	group.Wait()
	// The lab's file is replaced by now. The page's commands work on hosts without
	// such a file, and add a control plane that does not exist yet.
	b.doc.section(t, "Two hosts and a virtual address")
	if kept := must(t, b.hosts[0], "cat", "/etc/haproxy/haproxy.cfg.before-hactl"); !strings.Contains(kept, "backend control-planes") {
		t.Errorf("there is no copy of the lab's own file:\n%s", kept)
	}
	b.check(t, check{want: "nothing-behind", code: 3, address: b.endpoint})
	b.check(t, check{want: "timeout", code: 4, address: "10.77.0.6:6443"}) // no host has it
	b.check(t, check{want: "refused", code: 3, address: b.hosts[0].Address().String() + ":6444"})
	must(t, b.hosts[0], "systemd-run", "-q", "--unit=hangs", "socat", "TCP-LISTEN:6445,fork,reuseaddr", "EXEC:sleep 60")
	eventually(t, 5*time.Second, "the port to be open", func() (bool, string) {
		return run(t, b.hosts[0], "sh", "-c", "ss -ltn | grep -q :6445").code == 0, ""
	})
	b.check(t, check{want: "timeout", code: 4, address: b.hosts[0].Address().String() + ":6445"})
	must(t, b.hosts[0], "systemctl", "stop", "hangs")
}

// leavesWhatRuns checks that a failed change does not affect the running load

// balancer.
func (b *balancers) leavesWhatRuns(t *testing.T) {
	n := b.hosts[0]
	// A HAProxy that accepts no file simulates a broken template.
	fake := "#!/bin/sh\ncase \" $* \" in *\" -c \"*) echo 'unknown keyword' >&2; exit 1 ;; esac\nexec /usr/sbin/haproxy \"$@\"\n"
	if err := n.WriteFile(t.Context(), "/opt/fake/haproxy", []byte(fake), 0o755); err != nil {
		t.Fatal(err)
	}
	must(t, n, "systemd-run", "-q", "--unit=taken", "socat", "TCP-LISTEN:7443,fork,reuseaddr", "-")
	defer must(t, n, "systemctl", "stop", "taken")
	before := b.state(t, n)
	one := "--server=x=10.77.0.99:6443"
	for name, c := range map[string]struct {
		argv []string
		code int
		says string
	}{
		"BrokenFile": {[]string{"env", "PATH=/opt/fake:/usr/local/bin:/usr/sbin:/usr/bin", "hactl", "lb", "install", "haproxy", one}, 1, "unknown keyword"},
		"PortTaken":  {[]string{"hactl", "lb", "install", "haproxy", one, "--bind-port=7443"}, 3, "port 7443 is taken by socat"},
		"DryRun":     {[]string{"hactl", "lb", "install", "haproxy", one, "--dry-run"}, 0, ""},
	} {
		if o := run(t, n, c.argv...); o.code != c.code || !strings.Contains(o.stderr, c.says) {
			t.Errorf("%s: exit code %d, want %d and %q\n%s%s", name, o.code, c.code, c.says, o.stdout, o.stderr)
		}
	}
	if diff := cmp.Diff(before, b.state(t, n)); diff != "" {
		t.Errorf("the running load balancer: -before +after\n%s", diff)
	}
}

// init creates the cluster behind the address.
func (b *balancers) init(t *testing.T) {
	b.doc.section(t, "Create the cluster")
	b.result = b.doc.joins(t, b.endpoint)
	network(t, b.lab)
	b.check(t, check{want: "good", address: b.endpoint, more: []string{b.balancerFlag()}})
}

// sync gives the hosts a kubeconfig that can read one object, and lets them update
// their lists of control planes.
func (b *balancers) sync(t *testing.T) {
	b.doc.section(t, "Update the list of control planes automatically")
	b.waitListed(t, "cp-1")
	checkSandbox(t, b.hosts[0], "hactl-lb-sync.service")
	reloads := b.reloads(t)
	mustJoin(t, b.lab.Node("cp-2"), b.result)
	b.waitListed(t, "cp-1", "cp-2")
	// The file is written before HAProxy reads it.
	eventually(t, 10*time.Second, "HAProxy to reload its file", func() (bool, string) {
		again := b.reloads(t)
		return again > reloads, fmt.Sprintf("%d reloads before the join and %d after it", reloads, again)
	})
	b.keepsConnections(t)
	b.doc.section(t, "Check any load balancer")
	r := b.check(t, check{want: "good", address: b.endpoint, more: []string{b.balancerFlag()}})
	for _, s := range r.Backends {
		if s.Connections == 0 {
			t.Errorf("%s gets no traffic", s.Name)
		}
	}
	if len(r.Backends) != 2 {
		t.Errorf("backends %+v, want cp-1 and cp-2", r.Backends)
	}
}

// keepsConnections checks that a reload closes no connection. It must not run during a join: HAProxy
// closes the connections to an API server that is not ready.
func (b *balancers) keepsConnections(t *testing.T) {
	t.Helper()
	// kubectl exits when its connection is closed.
	must(t, b.cp, "systemd-run", "-q", "--unit=watching", "--setenv="+admin, "kubectl", "get", "configmaps", "-A", "--watch")
	log := func(n *nodes.Node, unit string) string {
		return must(t, n, "journalctl", "-u", unit, "-o", "cat", "-n", "20")
	}
	eventually(t, 10*time.Second, "the watch to begin", func() (bool, string) {
		text := log(b.cp, "watching")
		return strings.Contains(text, "kubeadm-config"), text
	})
	for _, n := range b.hosts {
		must(t, n, "systemctl", "reload", "haproxy")
	}
	kubectl(t, b.cp, "create", "configmap", "after-the-reload")
	eventually(t, 10*time.Second, "the watch to report a change after the reload", func() (bool, string) {
		text := log(b.cp, "watching")
		return strings.Contains(text, "after-the-reload"), text + log(b.hosts[0], "haproxy") + log(b.hosts[1], "haproxy")
	})
	must(t, b.cp, "systemctl", "stop", "watching")
}

// reloads returns how often HAProxy on the first host was reloaded.
func (b *balancers) reloads(t *testing.T) int {
	t.Helper()
	return strings.Count(must(t, b.hosts[0], "journalctl", "-u", "haproxy", "-o", "cat"), "Reloaded haproxy.service")
}

// waitListed waits until both hosts forward connections to exactly these nodes.
func (b *balancers) waitListed(t *testing.T, names ...string) {
	t.Helper()
	var want []string
	for _, name := range names {
		want = append(want, b.lab.Node(name).Address().String()+":6443")
	}
	began := time.Now()
	for _, n := range b.hosts {
		eventually(t, 60*time.Second, n.Name()+" to list "+strings.Join(names, ", "), func() (bool, string) {
			got := strings.Fields(must(t, n, "sed", "-nE", `s/^ *server [^ :]+ ([^ ]+) check\b.*/\1/p`, "/etc/haproxy/haproxy.cfg"))
			return slices.Equal(got, want), fmt.Sprint(got)
		})
	}
	t.Logf("both hosts list %v after %.1f s", names, time.Since(began).Seconds())
}

// failover powers each host off and on again: the address must answer again soon each
// time.
func (b *balancers) failover(t *testing.T) {
	for round := range repetitions() {
		n := b.hosts[round%2]
		held := b.holder(t) == n
		off := b.measure(t, func() {
			if err := n.PowerOff(t.Context()); err != nil {
				t.Error(err)
			}
		})
		on := b.measure(t, func() {
			if err := n.Boot(t.Context()); err != nil {
				t.Error(err)
			}
		})
		t.Logf("round %d: %s (held the address: %v) off: cut off for %.1f s; on again: %.1f s", round+1, n.Name(), held, off.Seconds, on.Seconds)
		off.check(t)
		on.check(t)
		eventually(t, 30*time.Second, n.Name()+" to serve again", func() (bool, string) {
			o := run(t, n, "systemctl", "is-active", "haproxy", "keepalived", "hactl-lb-sync")
			return o.code == 0, o.stdout
		})
		eventually(t, 15*time.Second, "lb-1 to hold the address", func() (bool, string) { return b.holder(t) == b.hosts[0], "" })
	}
}

// leaves resets a control plane: it must be removed from the lists.
func (b *balancers) leaves(t *testing.T) {
	if o := hactl(t, b.lab.Node("cp-2"), "reset", "--force"); o.code != 0 {
		t.Fatalf("reset: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
	b.waitListed(t, "cp-1")
	r := b.check(t, check{want: "good", address: b.endpoint})
	if len(r.Backends) != 1 {
		t.Errorf("backends %+v, want cp-1", r.Backends)
	}
	if log := must(t, b.hosts[0], "journalctl", "-u", "hactl-lb-sync", "-o", "cat"); !strings.Contains(log, "10.77.0.22") {
		t.Errorf("the log does not show the added and removed servers:\n%s", log)
	}
}

// nginx replaces HAProxy on one host.
func (b *balancers) nginx(t *testing.T) {
	must(t, b.hosts[0], "systemctl", "disable", "--now", "hactl-lb-sync", "keepalived", "haproxy")
	b.doc.section(t, "nginx")
	must(t, b.cp, "curl", "-sfk", "https://"+b.hosts[0].Address().String()+":6443/readyz")
}
