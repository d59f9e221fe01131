//go:build linux && e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// upgradeFrom are the versions before and after an upgrade.
type upgradeFrom struct{ from, to string }

// upgradeVersions returns those of a lab whose nodes run a release.
func upgradeVersions(t *testing.T, from build.Release) upgradeFrom {
	t.Helper()
	a, err := build.Ensure(t.Context(), build.Options{From: from})
	if err != nil {
		t.Fatal(err)
	}
	return upgradeFrom{a.Versions.Kubernetes, a.Next.Kubernetes}
}

// runsRelease checks a node of a cluster that hactl has created, after an upgrade to v1.34 or later.
func runsRelease(t *testing.T, n *nodes.Node, want build.Versions) {
	t.Helper()
	want.Etcd = build.NewestEtcd(want.Etcd) // kubeadm's has a known flaw
	runsKubeadmRelease(t, n, want)
}

// runsKubeadmRelease is runsRelease for a cluster that kubeadm has created, which keeps getting kubeadm's etcd.
func runsKubeadmRelease(t *testing.T, n *nodes.Node, want build.Versions) {
	t.Helper()
	node := must(t, n, "kubectl", "--kubeconfig=/etc/kubernetes/kubelet.conf", "get", "node", n.Name(), "-o",
		"jsonpath={.status.nodeInfo.kubeletVersion} {.metadata.annotations}")
	flags := must(t, n, "cat", "/var/lib/kubelet/kubeadm-flags.env")
	if !strings.HasPrefix(node, want.Kubernetes) || strings.Contains(node+flags, "containerd.sock") {
		t.Errorf("the kubelet of %s: %s\n%s", n.Name(), node, flags)
	}
	if n.Role() != nodes.ControlPlane {
		return
	}
	etcd, _, _ := strings.Cut(want.Etcd, "-")
	if got := must(t, n, "curl", "-sS", "http://127.0.0.1:2381/metrics"); !strings.Contains(got, `server_version="`+etcd+`"`) {
		t.Errorf("%s does not run etcd %s", n.Name(), etcd)
	}
	if got := must(t, n, "curl", "-sSk", "https://127.0.0.1:6443/version"); !strings.Contains(got, want.Kubernetes) {
		t.Errorf("the API server of %s: %s", n.Name(), got)
	}
}
