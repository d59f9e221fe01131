//go:build e2e

package cri_test

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/port/cri"
)

// TestContainerd runs the suite against the real runtime of a lab node whose
// cluster has CoreDNS on this node. KUBECONFIG is an administrator's.
func TestContainerd(t *testing.T) {
	client := cri.Dial(cri.DefaultSocket)
	defer client.Close()
	list, err := client.Containers(t.Context(), cri.Filter{Namespace: "kube-system", Name: "coredns"})
	if err != nil || len(list) == 0 {
		t.Fatalf("CoreDNS on this node: %v, %v", list, err)
	}
	dns := list[0]
	log := strings.Split(kubectl(t, "logs", "-n", dns.Namespace, dns.Pod), "\n")
	uid := kubectl(t, "get", "pod", "-n", dns.Namespace, dns.Pod, "-o", "jsonpath={.metadata.uid}")
	testRuntime(t, func(*testing.T) fixture {
		return fixture{
			Runtime: client, Image: "registry.k8s.io/pause:3.10.2", NoImage: "hactl.lab/none:1",
			Running: cri.Container{ID: dns.ID, Namespace: dns.Namespace, Pod: dns.Pod, PodUID: uid, Name: dns.Name, State: cri.Running},
			Log:     log,
		}
	})
}

func kubectl(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command("kubectl", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("kubectl %s: %v: %s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out))
}
