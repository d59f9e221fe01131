//go:build e2e && soak

package e2e

import (
	"errors"
	"testing"
	"time"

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

// TestFleetExternal creates the external topology, replaces the first host of each role, and
// maintains the cluster until its reset.
func TestFleetExternal(t *testing.T) {
	o := nodes.Options{Name: "fleet-external", Bare: true, ControlPlanes: 3, Workers: 1, EtcdHosts: 3, LoadBalancers: 2}
	f := startFleet(t, o, "external-etcd")
	f.change(t, "apply")
	f.cluster(t, "apply", 0, "Nothing to do.")
	lost := []*nodes.Node{f.Node("lb-1"), f.Node("etcd-1"), f.Node("cp-1"), f.Node("worker-1")}
	each(t, lost, func(n *nodes.Node) error { return n.PowerOff(t.Context()) })
	eventually(t, 2*time.Minute, "a write through the virtual address", func() (bool, string) {
		o := run(t, f.Node("cp-2"), "env", admin, "kubectl", "label", "--overwrite", "namespace/default", "alive=yes", "--request-timeout=3s")
		return o.code == 0, o.stderr
	})
	f.wipe(t, "lb-1", "etcd-1", "cp-1", "worker-1")
	f.cluster(t, "apply --yes", 5, "--lost etcd-1", "--lost cp-1")
	f.change(t, "apply --lost etcd-1,cp-1,worker-1")
	f.hasNodes(t, "cp-1", "cp-1 cp-2 cp-3 worker-1")
	f.maintain(t)
	f.cluster(t, "renew all --yes", 0)
	f.change(t, "reset")
	f.cluster(t, "plan", 0, "there is no etcd yet", "there is no cluster yet")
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
