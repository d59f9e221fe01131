//go:build linux && e2e && soak

package e2e

import (
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestPrepareKilled kills a preparation with all its children as soon as a file appears, each time
// on a bare machine. The same command must finish it.
func TestPrepareKilled(t *testing.T) {
	n := start(t, nodes.Options{Name: "prepare-killed", Bare: true, ControlPlanes: 1}).Node("cp-1")
	const staging = "/usr/local/bin/.hactl-staging/"
	// The low priority lets the shell see even the last files before hactl ends.
	const killAt = `setsid nice -n 19 hactl node prepare >/dev/null 2>&1 &
		until set -- $0; test -e "$1"; do kill -0 $! || exit; done
		kill -KILL -$!; pkill -KILL dpkg; wait $!`
	for _, file := range []string{
		"/var/cache/hactl-packages.pending", "/usr/sbin/*.dpkg-new", "/usr/sbin/iptables",
		staging + "kubelet/.kubelet*", staging + "containerd/containerd", "/usr/local/bin/ctr",
		"/opt/cni/bin/portmap", "/etc/sysctl.d/99-zz-hactl.conf", "/etc/systemd/system/containerd.service",
		"/etc/systemd/system/kubelet.service.d/00-hactl.conf",
	} {
		if err := n.Wipe(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := n.CopyTo(t.Context(), binary, "/usr/local/bin/hactl", 0o755); err != nil {
			t.Fatal(err)
		}
		if o := run(t, n, "bash", "-c", killAt, file); o.code != 128+9 {
			t.Fatalf("not killed at %s: exit code %d: %s", file, o.code, o.stderr)
		}
		must(t, n, "hactl", "node", "prepare")
		preparedAlready(t, n)
		const check = `crictl info >/dev/null; iptables -S >/dev/null; dpkg --audit; find /etc /opt /usr/local -name '*.hactl-*'`
		if left := must(t, n, "sh", "-ec", check); left != "" {
			t.Errorf("killed at %s, left unfinished:\n%s", file, left)
		}
		t.Log("finished after a kill at", file)
	}
}

// TestPrepareRoles runs the commands of the page on installation.
func TestPrepareRoles(t *testing.T) {
	lab := start(t, nodes.Options{Name: "prepare-roles", Bare: true, ControlPlanes: 1, Workers: 1, EtcdHosts: 1, LoadBalancers: 1})
	p := openPage(t, lab, "install.md")
	p.section(t, "Prepare a machine")
	must(t, lab.Node("etcd-1"), "hactl", "etcd", "init")
	must(t, lab.Node("lb-1"), "hactl", "lb", "install", "haproxy", "--server", "cp-1="+lab.Node("cp-1").Address().String()+":6443")
	p.section(t, "The pod network")
	p.section(t, "The kubelet's unit")
	startEcho(t, lab.Node("cp-1"), "cp-1")
	podsReach(t, lab.Node("cp-1"), "cp-1", "cp-1")
}
