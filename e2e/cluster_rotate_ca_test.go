//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestFleetRotate replaces the keys of the README's cluster under load, and kills hactl cluster
// in each stage. Afterwards, the cluster must still be able to replace a control plane.
func TestFleetRotate(t *testing.T) {
	f := startFleet(t, nodes.Options{Name: "fleet-rotate", Bare: true, ControlPlanes: 4, Workers: 1}, "stacked")
	f.change(t, "apply")
	cp := f.Node("cp-2")
	kubectl(t, cp, "create", "secret", "generic", "kept", "--from-literal=a=b")
	must(t, cp, "cp", "/etc/kubernetes/admin.conf", "/root/old.conf")
	oldKubeconfigWorks := func() bool {
		return run(t, cp, "kubectl", "--kubeconfig=/root/old.conf", "--insecure-skip-tls-verify", "get", "--raw", "/api").code == 0
	}
	clients := &rotationClients{lab: f.Lab, endpoint: virtualEndpoint()}

	prerequisite(t, "Sign", func(t *testing.T) {
		clients.during(t, func() {
			f.killAt(t, "rotate-ca all", "cp-2: .*: trust/restart started", "cp-3: .*: sign/restart started")
			f.change(t, "rotate-ca all", "still trusted")
		})
		if !oldKubeconfigWorks() {
			t.Error("the old kubeconfig is refused before --finish")
		}
	})
	prerequisite(t, "Finish", func(t *testing.T) {
		clients.during(t, func() {
			f.killAt(t, "rotate-ca --finish", "cp-1: .*: finish/restart started")
			f.change(t, "rotate-ca --finish")
		})
		if oldKubeconfigWorks() {
			t.Error("the old kubeconfig still works")
		}
		reachesKubelet(t, cp, "worker-1", "PodList")
	})
	t.Run("Encryption", func(t *testing.T) {
		clients.during(t, func() {
			f.killAt(t, "encryption enable", "cp-2: .*: read/server started")
			f.change(t, "encryption enable")
		})
		f.cluster(t, "encryption status", 0, "is enabled on cp-")
	})
	t.Logf("the changes took %s, and %d of %d requests failed", clients.took.Round(time.Second), clients.failed, clients.requests)
	t.Run("Replace", func(t *testing.T) {
		f.replaceUnderLoad(t)
		fourth := f.Node("cp-4")
		kubectl(t, fourth, "--server", fmt.Sprintf("https://%s:6443", fourth.Address()), "get", "secret", "kept")
		must(t, cp, "grep", "-qF", fourth.Address().String(), "/etc/haproxy/haproxy.cfg") // its service has a new kubeconfig
	})
}
