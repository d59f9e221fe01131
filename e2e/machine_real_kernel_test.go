//go:build linux && e2e && soak

package e2e

import (
	"path"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// slowMachine gives an emulated machine the time that it needs, and spares it RSA.
const slowMachine = `apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
timeouts: {controlPlaneComponentHealthCheck: 15m, kubeletHealthCheck: 15m, kubernetesAPICall: 5m}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
encryptionAlgorithm: ECDSA-P256
apiServer: {extraEnvs: [{name: GOGC, value: "400"}]}
`

// longLeases continue slowMachine for a machine whose clock runs at full speed.
const longLeases = `controllerManager: {extraArgs: [{name: leader-elect-lease-duration, value: 60s}, {name: leader-elect-renew-deadline, value: 50s}]}
scheduler: {extraArgs: [{name: leader-elect-lease-duration, value: 60s}, {name: leader-elect-renew-deadline, value: 50s}]}
`

// guest is an emulated machine with hactl, which a node reaches over SSH.
type guest struct {
	nodes.VirtualMachine
	lab    *nodes.Lab
	client *nodes.Node
}

// bootGuest boots a release of Debian, 0 for the usual one.
func bootGuest(t *testing.T, debian int, machine build.Guest) guest {
	lab := start(t, nodes.Options{Name: "virtual", Bare: true, Debian: debian, Workers: 1})
	vm, err := lab.BootGuest(t.Context(), machine)
	fatalIf(t, err)
	return connectGuest(t, lab, vm, binary)
}

// connectGuest lets the lab's worker log in to the machine, and installs a build of hactl there.
func connectGuest(t *testing.T, lab *nodes.Lab, vm nodes.VirtualMachine, hactl string) guest {
	g := guest{vm, lab, lab.Node("worker-1")}
	fatalIf(t, g.client.CopyTo(t.Context(), vm.Key, "/root/.ssh/id_ed25519", 0o600))
	fatalIf(t, g.client.CopyTo(t.Context(), hactl, "/root/hactl", 0o755))
	must(t, g.client, "scp", "-o", "StrictHostKeyChecking=accept-new", "/root/hactl", vm.Address.String()+":/usr/local/bin")
	g.write(t, "/etc/systemd/system.conf.d/90-lab.conf", frugalManager)
	g.must(t, "systemctl daemon-reexec && systemctl restart ssh")
	return g
}

func (g guest) write(t *testing.T, file, content string) {
	g.must(t, "mkdir -p "+path.Dir(file)+"; cat >"+file+" <<'END'\n"+content+"\nEND")
}

func (g guest) ssh(script string) []string {
	script = "set -e; export " + admin + " " + strings.Join(g.lab.MirrorEnv(), " ") + "; " + script
	return []string{"ssh", "-o", "ServerAliveInterval=20", g.Address.String(), script}
}

func (g guest) must(t *testing.T, script string) string {
	t.Helper()
	return must(t, g.client, g.ssh(script)...)
}

func (g guest) expect(t *testing.T, script, want string) {
	t.Helper()
	eventually(t, 8*time.Minute, script+" to print "+want, func() (bool, string) {
		o := run(t, g.client, g.ssh(script+" || sleep 10")...)
		return strings.Join(strings.Fields(o.stdout), " ") == want, o.stdout + o.stderr
	})
}

// create makes a cluster with the pod echo. No preflight check is ignored.
func (g guest) create(t *testing.T) { g.createWith(t, slowMachine+longLeases, "") }

func (g guest) createWith(t *testing.T, config, flags string) {
	t.Log(g.must(t, "echo '"+config+"' | hactl init --config - --prepare --open-firewall --pod-network flannel --skip-token-print "+flags+" 2>&1"))
	g.must(t, "kubectl run echo --image "+build.EchoImage+` --overrides '{"spec": {"nodeName": "vm"}}'`)
}

func (g guest) reboot(t *testing.T) {
	run(t, g.client, g.ssh("touch /run/first-boot; systemctl reboot --force")...) // the connection may break first
	g.expect(t, "test ! -e /run/first-boot && echo rebooted", "rebooted")
}

// TestVirtualMachine shows what containers cannot: cgroup v2 with the systemd driver, swap and
// kernel modules, with Debian's own containerd, before and after a reboot.
func TestVirtualMachine(t *testing.T) {
	g := bootGuest(t, 0, build.Guest{Packages: []string{"containerd"}})
	const kernel = "tail -n +2 /proc/swaps | wc -l; lsmod | grep -E '^(overlay|br_netfilter) ' | wc -l; sysctl -n net.ipv4.ip_forward"
	g.expect(t, kernel, "1 1 0") // the unit of Debian's containerd loads overlay
	g.create(t)
	works := func() {
		t.Helper()
		g.expect(t, kernel, "0 2 1")
		g.expect(t, "kubectl exec echo -- /echo resolve kubernetes.default", "10.96.0.1")
		g.expect(t, "readlink /proc/$(pgrep -x containerd)/exe", "/usr/bin/containerd")
		g.expect(t, `grep -c '^0::/kubepods.slice/.*\.scope$' /proc/$(pgrep -x etcd)/cgroup`, "1")
	}
	works()
	g.expect(t, "hactl node facts >/dev/null; cd /sys/fs/cgroup/hactl-look; cat cpu.weight; grep -c '^usage_usec [1-9]' cpu.stat", "25 1")
	g.reboot(t)
	works()
}

// TestAppArmor has a kernel that restricts unconfined processes, as Ubuntu's does. Pods must be confined, and
// a command of kubectl exec must still be able to send a signal.
func TestAppArmor(t *testing.T) {
	g := bootGuest(t, 13, build.Guest{Packages: []string{"apparmor"}, SlowClock: true})
	g.write(t, "/etc/containerd/conf.d/90-lab.toml", frugalContainerd)
	g.write(t, frugalSpecFile, string(frugalSpec(t)))
	g.must(t, "echo kernel.apparmor_restrict_unprivileged_unconfined=1 >/etc/sysctl.d/10-apparmor.conf; sysctl -p /etc/sysctl.d/10-apparmor.conf")
	g.createWith(t, slowMachine, "--skip-check") // whose limits are for real processors
	// Only flannel's image has a shell.
	g.must(t, `image=$(kubectl -n kube-system get daemonset hactl-flannel -o 'jsonpath={.spec.template.spec.containers[0].image}')
		kubectl run shell --image $image --overrides '{"spec": {"nodeName": "vm"}}' --command sleep 1d`)
	works := func() {
		t.Helper()
		g.expect(t, "kubectl exec shell -- cat /proc/1/attr/current", "cri-containerd.apparmor.d//&unconfined (enforce)")
		t.Log("the label of a command:", g.must(t, "kubectl exec shell -- cat /proc/self/attr/current"))
		// The child needs time to start, and so to get the label of the host's profile for BusyBox.
		g.expect(t, "kubectl exec shell -- sh -c 'sleep 30 & sleep 3; kill $! && kill -0 1 && echo sent'", "sent")
		g.expect(t, "kubectl exec echo -- /echo resolve kubernetes.default", "10.96.0.1")
	}
	works()
	g.reboot(t)
	works()
}
