//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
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

// slowMachine gives an emulated machine the time that it needs.
const slowMachine = `apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
timeouts: {controlPlaneComponentHealthCheck: 15m, kubeletHealthCheck: 15m, kubernetesAPICall: 5m}
`

// TestVirtualMachine shows what containers cannot: cgroup v2 with the systemd driver, swap and
// kernel modules, with Debian's own containerd, before and after a reboot. No preflight check is ignored.
func TestVirtualMachine(t *testing.T) {
	lab := start(t, nodes.Options{Name: "virtual", Bare: true, Workers: 1})
	vm, err := lab.BootVirtualMachineWith(t.Context(), "containerd")
	if err != nil {
		t.Fatal(err)
	}
	client := lab.Node("worker-1")
	if err := client.CopyTo(t.Context(), vm.Key, "/root/.ssh/id_ed25519", 0o600); err != nil {
		t.Fatal(err)
	}
	ssh := func(script string) []string {
		script = "set -e; export " + admin + " " + strings.Join(lab.MirrorEnv(), " ") + "; " + script
		return []string{"ssh", "-o", "ServerAliveInterval=20", vm.Address.String(), script}
	}
	expect := func(script, want string) {
		t.Helper()
		eventually(t, 4*time.Minute, script+" to print "+want, func() (bool, string) {
			o := run(t, client, ssh(script+" || sleep 10")...)
			return strings.Join(strings.Fields(o.stdout), " ") == want, o.stdout + o.stderr
		})
	}
	const kernel = "tail -n +2 /proc/swaps | wc -l; lsmod | grep -E '^(overlay|br_netfilter) ' | wc -l; sysctl -n net.ipv4.ip_forward"
	must(t, client, "scp", "-o", "StrictHostKeyChecking=accept-new", "/usr/local/bin/hactl", vm.Address.String()+":/usr/local/bin")
	expect(kernel, "1 1 0") // the unit of Debian's containerd loads overlay

	t.Log(must(t, client, ssh("echo '"+slowMachine+"' | hactl init --config - --prepare --open-firewall --pod-network flannel --skip-token-print 2>&1")...))
	must(t, client, ssh("kubectl run echo --image "+build.EchoImage+` --overrides '{"spec": {"nodeName": "vm"}}'`)...)
	works := func() {
		t.Helper()
		expect(kernel, "0 2 1")
		expect("kubectl exec echo -- /echo resolve kubernetes.default", "10.96.0.1")
		expect("readlink /proc/$(pgrep -x containerd)/exe", "/usr/bin/containerd")
		expect(`grep -c '^0::/kubepods.slice/.*\.scope$' /proc/$(pgrep -x etcd)/cgroup`, "1")
	}
	works()
	expect("hactl node facts >/dev/null; cd /sys/fs/cgroup/hactl-look; cat cpu.weight; grep -c '^usage_usec [1-9]' cpu.stat", "25 1")

	run(t, client, ssh("touch /run/first-boot; systemctl reboot --force")...) // the connection may break first
	expect("test ! -e /run/first-boot && echo rebooted", "rebooted")
	works()
}
