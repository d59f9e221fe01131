//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestPodsOfARecovery goes back to a snapshot that lacks slow pods and a setting, and then loses the quorum.
func TestPodsOfARecovery(t *testing.T) {
	f := startFrugalFleet(t, nodes.Options{Name: "recovered-pods", Bare: true, ControlPlanes: 3, Workers: 1}, "stacked")
	f.change(t, "apply")
	cp, worker := f.Node("cp-1"), f.Node("worker-1")
	kubectl(t, cp, "run", "steady", "--image", build.EchoImage, "--overrides", `{"spec": {"nodeName": "worker-1"}}`)
	kubectl(t, cp, "wait", "pod/steady", "--for=condition=Ready", "--timeout=2m")
	if !f.cluster(t, "snapshot save saved --recipients-file .ssh/id_ed25519.pub", 0) {
		t.FailNow()
	}
	container := func() string { return must(t, worker, "crictl", "ps", "--quiet", "--name", "steady") }
	steady := container()

	prerequisite(t, "GoBack", func(t *testing.T) {
		ended := map[string]string{}
		for _, node := range []string{"cp-2", "worker-1"} {
			ended[node] = f.startSlowPod(t, node)
		}
		f.edit(t, "kind: HighAvailability\n", "kind: HighAvailability\nsecretsEncryption: true\n")
		f.change(t, goBack, "warning: the snapshot turns encryption at rest off", "note: the snapshot turns encryption at rest off",
			"undoes these settings of the file: highAvailability.secretsEncryption; ")
		changedAt := func(n *nodes.Node, file string) string {
			return strings.TrimSpace(must(t, n, "stat", "--format=%Y", file))
		}
		served := changedAt(cp, config.ManifestsDir+"/kube-apiserver.yaml")
		for node, file := range ended {
			if at := changedAt(f.Node(node), file); at > served {
				t.Errorf("the pod on %s has ended at %s, after the restored API server has started at %s", node, at, served)
			}
		}
	})
	prerequisite(t, "LostQuorum", func(t *testing.T) {
		kubelet := func() string { return must(t, worker, "systemctl", "show", "--property=MainPID", "kubelet") }
		before := kubelet()
		if counts := mustHactl(t, cp, "etcd", "inventory").stdout; !strings.Contains(counts, "worker-1: ") {
			t.Errorf("the inventory of a member with a quorum lacks the worker:\n%s", counts)
		}
		f.cutPower(t, "cp-1", "cp-2")
		f.change(t, "recover --lost cp-1,cp-2", "a pod may run twice if it still runs on cp-1, cp-2")
		if kubelet() != before {
			t.Error("the kubelet of a worker that does not differ has restarted")
		}
	})
	if container() != steady {
		t.Error("a pod that the data has in its place has restarted")
	}
}

// TestRestoreIntoSQLite restores in two steps, between which the pods end.
func TestRestoreIntoSQLite(t *testing.T) {
	f := startFrugalFleet(t, nodes.Options{Name: "restored-sqlite", Bare: true, ControlPlanes: 1}, "single")
	f.file += "---\n{apiVersion: hactl.io/v1alpha1, kind: HighAvailability, datastore: {type: sqlite}}\n"
	f.change(t, "apply")
	cp := f.Node("cp-1")
	kubectl(t, cp, "create", "configmap", "monday")
	if counts := mustHactl(t, cp, "etcd", "inventory").stdout; !strings.Contains(counts, "cp-1: ") {
		t.Errorf("the inventory of the datastore lacks its Node:\n%s", counts)
	}
	if !f.cluster(t, "snapshot save saved --recipients-file .ssh/id_ed25519.pub", 0) {
		t.FailNow()
	}
	mustHactl(t, cp, "reset", "--force")
	f.change(t, "recover --snapshot saved --identity .ssh/id_ed25519")
	kubectl(t, cp, "get", "configmap", "monday")
}
