//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestBadWorkers upgrades a cluster in which one worker is dead and another has no container runtime. A later run
// brings both up to date.
func TestBadWorkers(t *testing.T) {
	f := startFleet(t, nodes.Options{Name: "bad-workers", From: build.PatchBefore, ControlPlanes: 1, Workers: 3}, "single")
	installCrictl(t, f.Lab)
	cp, dead, broken := f.Node("cp-1"), f.Node("worker-1"), f.Node("worker-2")
	old, next := f.Versions().Kubernetes, f.Next().Kubernetes
	f.edit(t, "podNetwork: flannel\n", "")
	f.edit(t, "kind: Hosts\n", localMirror)
	f.edit(t, next, old+"\nnetworking: {podSubnet: "+podCIDR+"}")
	f.file += "- {name: worker-1, address: 10.0.0.21}\n- {name: worker-2, address: 10.0.0.22}\n- {name: worker-3, address: 10.0.0.23}\n"
	fatalIf(t, f.PodNetwork(t.Context(), podCIDR))
	f.change(t, "apply --skip-check")

	kubectl(t, cp, "drain", dead.Name(), broken.Name(), "--ignore-daemonsets") // as if both had been bad for a while
	kubectl(t, cp, "uncordon", dead.Name(), broken.Name())
	fatalIf(t, dead.CutOff(t.Context()))
	const dropIn = "/etc/systemd/system/containerd.service.d/broken.conf"
	must(t, broken, "sh", "-c", `mkdir -p "${0%/*}"; printf '[Service]\nExecStartPre=/bin/false\n' >"$0"; systemctl daemon-reload; systemctl stop containerd`, dropIn)
	kubectl(t, cp, "wait", "--for=condition=Ready=Unknown", "node/"+dead.Name(), "--timeout=3m")
	kubectl(t, cp, "wait", "--for=condition=Ready=False", "node/"+broken.Name(), "--timeout=3m")

	const upgrade = "apply --no-snapshot --adopt-kubelets --allow-outage"
	f.edit(t, old, next)
	if !f.cluster(t, upgrade+" --yes", 1, "worker-1 does not answer", "worker-2 is left alone", "Everything else is done.") {
		t.FailNow()
	}
	runsVersion(t, cp, next, "cp-1", "worker-3")

	fatalIf(t, dead.Reconnect(t.Context()))
	must(t, broken, "sh", "-c", `rm "$0"; systemctl daemon-reload; systemctl start containerd`, dropIn)
	kubectl(t, cp, "wait", "--for=condition=Ready", "nodes", "--all", "--timeout=3m")
	f.change(t, upgrade)
	runsVersion(t, cp, next, dead.Name(), broken.Name())
	f.cluster(t, "plan --exit-code", 0)
}

// runsVersion checks the kubelet and kube-proxy of some nodes.
func runsVersion(t *testing.T, cp *nodes.Node, version string, names ...string) {
	t.Helper()
	for _, name := range names {
		kubelet := kubectl(t, cp, "get", "node", name, "-o", "jsonpath={.status.nodeInfo.kubeletVersion}")
		proxy := kubectl(t, cp, "-n", "kube-system", "get", "pods", "-l", "k8s-app=kube-proxy", "--field-selector", "spec.nodeName="+name,
			"-o", "jsonpath={.items[*].spec.containers[0].image}")
		if kubelet != version || !strings.HasSuffix(proxy, ":"+version) {
			t.Errorf("%s has the kubelet %s and %q, want %s", name, kubelet, proxy, version)
		}
	}
}
