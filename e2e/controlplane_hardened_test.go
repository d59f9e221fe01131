//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// reachesKubelet waits until the API server's answer from a kubelet contains a text.
func reachesKubelet(t *testing.T, cp *nodes.Node, node, text string) {
	t.Helper()
	eventually(t, 40*time.Second, text+" from the kubelet of "+node, func() (bool, string) {
		o := run(t, cp, "env", admin, "kubectl", "get", "--raw", "/api/v1/nodes/"+node+"/proxy/pods")
		return strings.Contains(o.stdout+o.stderr, text), o.stderr
	})
}

// TestHardened creates a hardened cluster, and checks each row of the CIS table.
func TestHardened(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "hardened", ControlPlanes: 2, Workers: 2})
	cp, second, worker, other := lab.Node("cp-1"), lab.Node("cp-2"), lab.Node("worker-1"), lab.Node("worker-2")
	var r initResult
	o := mustHactl(t, cp, "init", "--profile", "hardened", "--control-plane-endpoint", lab.Endpoint(),
		"--upload-certs", "--pod-network-cidr", podCIDR, "-o", "json")
	t.Logf("init took %.1f s", o.took.Seconds())
	result(t, o.stdout, &r)
	t.Log(mustJoin(t, worker, r).stderr)
	startCISPod(t, cp)

	t.Run("Rows", func(t *testing.T) {
		t.Log(mustJoin(t, second, r).stderr)
		network(t, lab)
		checkRows(t, cp, controlPlaneRows)
		checkRows(t, second, controlPlaneRows)
		checkRows(t, worker, podRows)
		for _, n := range []*nodes.Node{cp, second, worker} {
			checkRows(t, n, kubeletRows)
			mustNotDiffer(t, n)
		}
		reset(t, second)
		mustHactl(t, cp, "node", "remove", second.Name())
		waitHealthy(t, cp) // two members of etcd need attention
		isClean(t, second)
		must(t, second, "sh", "-ec", "test -s /var/log/kubernetes/audit/audit.log; test ! -e /etc/kubernetes/hardening")
	})
	t.Run("Kubeadm", func(t *testing.T) {
		runKubeadm(t, lab, other, joinCommand(r, other)[1:]...)
		reachesKubelet(t, cp, other.Name(), "PodList")

		const restart = `sed -i "s/ .*//; s/$/ $0/" /etc/default/kubelet; systemctl restart kubelet`
		must(t, other, "sh", "-ec", restart, "--rotate-server-certificates=false")
		reachesKubelet(t, cp, other.Name(), "x509")

		// With an external cloud provider, the kubelet requests whatever its Node lists.
		must(t, other, "sh", "-ec", restart, "--cloud-provider=external")
		kubectl(t, cp, "patch", "node", other.Name(), "--subresource=status", "--type=json", "-p",
			`[{"op": "add", "path": "/status/addresses/-", "value": {"type": "ExternalIP", "address": "`+worker.Address().String()+`"}}]`)
		eventually(t, 45*time.Second, "the approver's objection", func() (bool, string) {
			log := must(t, cp, "journalctl", "-u", "hactl-node-approver")
			return strings.Contains(log, "is also reported by node worker-1"), log + kubectl(t, cp, "get", "csr")
		})
	})
	t.Run("Restore", func(t *testing.T) {
		run(t, cp, "env", admin, "kubectl", "delete", "node", other.Name())
		must(t, cp, "sh", "-ec", `echo "$0" >/root/passphrase; echo '# edited' >>/etc/kubernetes/hardening/audit-policy.yaml`, typed)
		mustHactl(t, cp, "etcd", "snapshot", "save", "--passphrase-file", "/root/passphrase", savedFile)
		data, err := cp.ReadFile(t.Context(), savedFile)
		if err != nil {
			t.Fatal(err)
		}
		wipe(t, lab, cp)
		(&restored{data: data}).give(t, cp)
		t.Log(mustHactl(t, cp, restoreCommand("--yes")...).stderr)
		must(t, cp, "grep", "-q", "# edited", "/etc/kubernetes/hardening/audit-policy.yaml")
		reachesKubelet(t, cp, worker.Name(), "PodList")
		checkRows(t, cp, controlPlaneRows)
		checkRows(t, cp, kubeletRows)
		mustNotDiffer(t, cp)
	})
}
