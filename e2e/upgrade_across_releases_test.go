//go:build linux && e2e

package e2e

import (
	"path"
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestUpgradeAcrossReleases takes a cluster of kubeadm v1.33 to v1.34, and etcd from 3.5 to 3.6.
// kubeadm v1.34 then works with it.
func TestUpgradeAcrossReleases(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "acrossreleases", ControlPlanes: 1, Workers: 1, From: "v1.33", To: "v1.34"})
	cp, worker, to := lab.Node("cp-1"), lab.Node("worker-1"), lab.Upgrades()[0]
	moveKubelet(t, cp)
	runKubeadm(t, lab, cp, "init", "--kubernetes-version", lab.Versions().Kubernetes, "--pod-network-cidr", podCIDR)
	network(t, lab)
	kubectl(t, cp, "create", "configmap", "kept", "--from-literal=a=b")
	kubectl(t, cp, "-n", "kube-system", "wait", "--for=create", "pod/etcd-cp-1")
	if o := hactl(t, cp, "upgrade", "apply", "v1.35.4", "--allow-outage"); o.code != 3 || !strings.Contains(o.stderr, "apply "+to.Kubernetes) {
		t.Errorf("a skipped minor version: exit code %d\n%s", o.code, o.stderr)
	}
	for _, step := range []struct{ command, says string }{
		{"upgrade plan " + to.Kubernetes, "on cp-1: hactl upgrade etcd"},
		{"upgrade apply --allow-outage " + to.Kubernetes, "on cp-1: hactl upgrade etcd"},
		{"upgrade etcd --allow-outage", "etcd is " + to.Etcd},
		{"upgrade node --allow-outage --kubelet --replace-kubelet --mirror " + build.MirrorDir, "upgraded"},
	} {
		o := mustHactl(t, cp, strings.Fields(step.command)...)
		t.Logf("%s took %.0f s\n%s%s", step.command, o.took.Seconds(), o.stderr, o.stdout)
		if !strings.Contains(o.stdout, step.says) || strings.Contains(o.stdout, "are kept") {
			t.Errorf("want %q, and no manual changes", step.says)
		}
	}
	runsKubeadmRelease(t, cp, to)
	if got := kubectl(t, cp, "get", "configmap", "kept", "-o", "jsonpath={.data.a}"); got != "b" {
		t.Errorf("data was lost: %q", got)
	}
	if o := hactl(t, cp, "diff"); o.code != 0 {
		t.Errorf("hactl diff: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}

	kubeadm := path.Join(build.ProgramsDir(to.Kubernetes), "kubeadm")
	if diff := must(t, cp, kubeadm, "upgrade", "diff", to.Kubernetes); strings.Contains(diff, "@@") {
		t.Errorf("kubeadm would write other manifests:\n%s", diff)
	}
	must(t, worker, "install", kubeadm, "/usr/bin/kubeadm")
	join := must(t, cp, kubeadm, "token", "create", "--print-join-command")
	runKubeadm(t, lab, worker, strings.Fields(join)[1:]...)
	must(t, cp, kubeadm, "upgrade", "node", "--ignore-preflight-errors="+lab.IgnoredChecks())
}

// moveKubelet puts a node's kubelet where hactl may replace it.
func moveKubelet(t *testing.T, n *nodes.Node) {
	t.Helper()
	must(t, n, "sh", "-ec", `
		cp /usr/bin/kubelet /usr/local/bin/kubelet
		sed -i s,/usr/bin/kubelet,/usr/local/bin/kubelet, /usr/lib/systemd/system/kubelet.service.d/10-kubeadm.conf
		systemctl daemon-reload`)
}
