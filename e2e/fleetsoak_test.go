//go:build e2e && soak

package e2e

import (
	"errors"
	"testing"

	"github.com/hactl/hactl/e2e/internal/laptop"
	"github.com/hactl/hactl/e2e/nodes"
)

func (f *fleetLab) wipe(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if err := errors.Join(f.Node(name).Wipe(t.Context()), laptop.Admit(t.Context(), f.Lab, f.Node(name))); err != nil {
			t.Fatal(err)
		}
	}
}

// TestFleetCare recovers a cluster that has lost two of three control planes.
func TestFleetCare(t *testing.T) {
	f := startFleet(t, nodes.Options{Name: "fleet-care", Bare: true, ControlPlanes: 3, Workers: 1}, "stacked")
	f.change(t, "apply")
	f.cluster(t, "recover --yes", 5, "nothing to recover")
	kubectl(t, f.Node("cp-3"), "create", "namespace", "kept")
	f.wipe(t, "cp-1", "cp-2")
	f.change(t, "recover")
	f.hasNodes(t, "cp-1", "cp-1 cp-2 cp-3 worker-1")
	kubectl(t, f.Node("cp-1"), "get", "namespace", "kept")
}

// maintain imports the cluster, changes a setting and reboots the worker.
func (f *fleetLab) maintain(t *testing.T) {
	cp, worker := f.Node("cp-3"), f.Node("worker-1")
	t.Run("Import", func(t *testing.T) {
		imported := *f
		imported.file = must(t, f.laptop, "hactl", "cluster", "import", "root@"+cp.Address().String())
		imported.cluster(t, "plan", 0, "Nothing to do.")
	})
	t.Run("Configure", func(t *testing.T) {
		f.file += "---\napiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\nmaxPods: 50\n"
		f.change(t, "apply")
		must(t, worker, "grep", "maxPods: 50", "/var/lib/kubelet/config.yaml")
	})
	t.Run("Reboot", func(t *testing.T) {
		kubectl(t, cp, "cordon", "worker-1")
		must(t, worker, "touch", "/run/reboot-required")
		f.change(t, "reboot --if-needed")
		f.cluster(t, "reboot --if-needed", 0, "Nothing to do.")
		if got := kubectl(t, cp, "get", "node", "worker-1", "-o", "jsonpath={.spec.unschedulable}"); got != "true" {
			t.Error("a person's cordon was lifted")
		}
	})
}
