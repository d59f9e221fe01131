//go:build linux && e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestBareMachines runs the commands of the README on machines without Kubernetes software.
func TestBareMachines(t *testing.T) {
	lab := start(t, nodes.Options{Name: "bare", Bare: true, ControlPlanes: 3, Workers: 2})
	cp, worker, spare := lab.Node("cp-1"), lab.Node("worker-1"), lab.Node("worker-2")
	const software = "containerd runc kubelet kubeadm kubectl iptables haproxy keepalived"
	if found := run(t, cp, append([]string{"which"}, strings.Fields(software)...)...).stdout; found != "" {
		t.Fatalf("the machine is not bare:\n%s", found)
	}
	t.Run("NothingChanges", func(t *testing.T) { staysBare(t, spare) })

	readme := openPage(t, lab, "../README.md")
	readme.section(t, "Run")
	startEcho(t, cp, "cp-2", "worker-1")
	podsReach(t, cp, "worker-1", "cp-2")
	if images := must(t, worker, "crictl", "images"); !strings.Contains(images, "flannel") || strings.Contains(images, "kube-apiserver") {
		t.Errorf("the worker should have pulled its own images only:\n%s", images)
	}
	t.Run("SecondRun", func(t *testing.T) { preparedAlready(t, worker) })
	t.Run("FlannelIsConfined", func(t *testing.T) { flannelIsConfined(t, cp) })
	t.Run("KubeletPackageAlone", func(t *testing.T) {
		joinWithKubeletPackage(t, spare, must(t, cp, "hactl", "token", "create", "--print-join-command"))
		kubectl(t, cp, "wait", "--for=condition=Ready", "node/worker-2", "--timeout=5m")
		must(t, spare, "hactl", "reset", "--force")
		if left := must(t, spare, "ls", "/etc/cni/net.d", "/sys/class/net"); strings.Contains(left, "flannel") {
			t.Errorf("reset left flannel:\n%s", left)
		}
	})
	t.Run("Reboot", func(t *testing.T) {
		kubectl(t, cp, "delete", "node", "worker-2", "--ignore-not-found")
		if err := lab.RemoveNode(t.Context(), spare.Name()); err != nil {
			t.Fatal(err)
		}
		each(t, lab.Nodes(), func(n *nodes.Node) error { return n.PowerOff(t.Context()) })
		each(t, lab.Nodes(), func(n *nodes.Node) error { return n.Boot(t.Context()) })
		podsReach(t, cp, "worker-1", "cp-2")
		podsReach(t, cp, "cp-2", "worker-1")
		eventually(t, 10*time.Minute, "a healthy cluster", func() (bool, string) {
			o := hactl(t, cp, "status")
			return o.code == 0, o.stdout + o.stderr
		})
		preparedAlready(t, worker)
	})
}

// preparedState lists the files that a preparation writes, and when the runtime started.
func preparedState(t *testing.T, n *nodes.Node) string {
	t.Helper()
	return must(t, n, "sh", "-c", `find /etc /opt /usr/local /var/lib/dpkg/status -path /etc/cni -prune -o -name .hactl-uploads -prune -o ! -type d -printf '%p %T@\n' | sort
		systemctl show -p ActiveEnterTimestampMonotonic containerd kubelet`)
}

func preparedAlready(t *testing.T, n *nodes.Node, args ...string) {
	t.Helper()
	before := preparedState(t, n)
	o := hactl(t, n, append([]string{"node", "prepare", "-o", "json"}, args...)...)
	if said := o.stdout + o.stderr; o.code != 0 || strings.Contains(said, `"finished"`) || !strings.Contains(said, `"unchanged"`) {
		t.Errorf("a second run had work to do, exit code %d:\n%s", o.code, said)
	}
	if diff := cmp.Diff(before, preparedState(t, n)); diff != "" {
		t.Errorf("a second run changed the machine:\n%s", diff)
	}
}

// staysBare runs commands that must not change a bare machine.
func staysBare(t *testing.T, n *nodes.Node) {
	must(t, n, "mount", "-t", "tmpfs", "-o", "size=1m", "small", "/opt")
	defer must(t, n, "umount", "/opt")
	before := preparedState(t, n)
	for _, c := range []struct {
		args, want string
		code       int
	}{
		{"init --kubernetes-version v1.37.1", "hactl node prepare", 3},
		{"init --prepare --pod-network flannel --dry-run", "/usr/local/bin/kubelet", 0},
		{"node prepare phase binaries", "/opt/cni/bin is full", 1},
		{"node prepare --role etcd --mirror /nowhere", "copy https://github.com/etcd-io/etcd/", 1},
	} {
		if o := hactl(t, n, strings.Fields(c.args)...); o.code != c.code || !strings.Contains(o.stdout+o.stderr, c.want) {
			t.Errorf("%s: exit code %d, want %d and %q:\n%s%s", c.args, o.code, c.code, c.want, o.stdout, o.stderr)
		}
		if diff := cmp.Diff(before, preparedState(t, n)); diff != "" {
			t.Fatalf("%s changed the machine:\n%s", c.args, diff)
		}
	}
}

// flannelIsConfined uses the token of flannel's pod on the worker.
func flannelIsConfined(t *testing.T, cp *nodes.Node) {
	pod := kubectl(t, cp, "-n", "kube-system", "get", "pod", "-l", "k8s-app=hactl-flannel",
		"--field-selector", "spec.nodeName=worker-1", "-o", "jsonpath={.items[0].metadata.name}")
	token := kubectl(t, cp, "-n", "kube-system", "create", "token", "hactl-flannel", "--bound-object-kind=Pod", "--bound-object-name="+pod)
	for _, c := range []struct{ node, field, key, want string }{
		{"worker-1", "annotations", "flannel.alpha.coreos.com/test", "kubeletVersion"},
		{"worker-1", "annotations", "hactl.io/test", "its own annotations"},
		{"worker-1", "labels", "node-role.kubernetes.io/control-plane", "may not change labels"},
		{"cp-1", "annotations", "flannel.alpha.coreos.com/test", "its own node"},
	} {
		o := run(t, cp, "curl", "-sS", "--cacert", "/etc/kubernetes/pki/ca.crt", "-X", "PATCH",
			"-H", "Authorization: Bearer "+token, "-H", "Content-Type: application/merge-patch+json",
			"-d", fmt.Sprintf(`{"metadata": {%q: {%q: ""}}}`, c.field, c.key), "https://cp-1:6443/api/v1/nodes/"+c.node+"/status")
		if !strings.Contains(o.stdout+o.stderr, c.want) {
			t.Errorf("%s of %s: want %q, got: %s%s", c.key, c.node, c.want, o.stdout, o.stderr)
		}
	}
}

// joinWithKubeletPackage joins a machine that has a runtime and the kubelet's package, whose
// unit has no arguments, but nothing of kubeadm's.
func joinWithKubeletPackage(t *testing.T, n *nodes.Node, join string) {
	must(t, n, "hactl", "node", "prepare", "--role", "worker", "--skip-phases", "kubelet-unit")
	const unit = "/usr/lib/systemd/system/kubelet.service"
	if err := n.CopyTo(t.Context(), "build/nodefiles"+unit, unit, 0o644); err != nil {
		t.Fatal(err)
	}
	must(t, n, "sh", "-ec", "mv /usr/local/bin/kubelet /usr/bin; systemctl enable kubelet; "+join)
}
