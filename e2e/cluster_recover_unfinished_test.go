//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

const goBack = "recover --snapshot saved --identity .ssh/id_ed25519 --allow-data-loss"

// TestUnfinishedRecoveries kills a cluster's way back to a snapshot, abandons it and finishes it, and then lets a lost
// control plane return.
func TestUnfinishedRecoveries(t *testing.T) {
	f := startFrugalFleet(t, nodes.Options{Name: "unfinished", Bare: true, ControlPlanes: 3, Workers: 1}, "stacked")
	f.change(t, "apply")
	cp := f.Node("cp-1")
	kubectl(t, cp, "create", "configmap", "monday")
	if !f.cluster(t, "snapshot save saved --recipients-file .ssh/id_ed25519.pub", 0) {
		t.FailNow()
	}
	kubectl(t, cp, "delete", "configmap", "monday")
	kubectl(t, cp, "create", "configmap", "friday")
	prerequisite(t, "RolledBack", f.rollsBack)
	prerequisite(t, "Finished", f.finishesGoingBack)
	prerequisite(t, "ReturnsAlone", f.givesUpReturnedMember)
}

// killRestore kills hactl cluster and the restore on cp-1, once that has placed the data.
func (f *fleetLab) killRestore(t *testing.T) {
	code := f.interrupt(t, goBack, func(kill func()) {
		kill()
		run(t, f.Node("cp-1"), "pkill", "-KILL", "-f", "^[^ ]*hactl[^ ]* --output=json recover")
	}, "^cp-1: recover: kubelet-(start|restore) finished")
	if code == 0 {
		t.FailNow()
	}
}

func (f *fleetLab) rollsBack(t *testing.T) {
	f.killRestore(t)
	for command, code := range map[string]int{"status": 1, "apply --yes": 5, "repair --yes": 5, "reboot --yes": 5} {
		f.cluster(t, command, code, "goes back to a snapshot is not finished", goBack, "recover --rollback")
	}
	f.change(t, "recover --rollback")
	f.serveAll(t, threePlanes, "configmaps", "friday", "monday", "friday")
	f.settled(t, "cp-1", 3)
	f.cluster(t, "status", 0)
	f.cluster(t, "recover --rollback --yes", 5, "nothing to roll back", "recover --snapshot before-recovery-")
}

// startSlowPod runs a pod that needs ten seconds to end, and then leaves a file on its node.
func (f *fleetLab) startSlowPod(t *testing.T, node string) (ended string) {
	const pod = `{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "slow-%[1]s"}, "spec": {"nodeName": %[1]q,
		"containers": [{"name": "slow", "image": %[2]q,
			"command": ["/usr/bin/sh", "-c", "trap '/usr/bin/sleep 10; : >/out/ended; exit' TERM; while /usr/bin/sleep 1; do :; done"],
			"volumeMounts": [{"name": "usr", "mountPath": "/usr"}, {"name": "lib64", "mountPath": "/lib64"},
				{"name": "lib", "mountPath": "/lib"}, {"name": "out", "mountPath": "/out"}]}],
		"volumes": [{"name": "usr", "hostPath": {"path": "/usr"}}, {"name": "lib64", "hostPath": {"path": "/lib64"}},
			{"name": "lib", "hostPath": {"path": "/lib"}}, {"name": "out", "hostPath": {"path": "/root"}}]}}`
	cp := f.Node("cp-2")
	if err := cp.WriteFile(t.Context(), "/root/slow.json", fmt.Appendf(nil, pod, node, build.EchoImage), 0o600); err != nil {
		t.Fatal(err)
	}
	kubectl(t, cp, "create", "-f", "/root/slow.json")
	kubectl(t, cp, "wait", "pod/slow-"+node, "--for=condition=Ready", "--timeout=2m")
	return "/root/ended"
}

func (f *fleetLab) finishesGoingBack(t *testing.T) {
	ended := map[string]string{}
	for _, node := range []string{"cp-1", "cp-2", "worker-1"} {
		ended[node] = f.startSlowPod(t, node)
	}
	f.killAt(t, goBack, "^cp-.: node stop: finished")
	f.cluster(t, "status", 1, "is not finished", goBack)
	f.killRestore(t)
	f.killAt(t, goBack, "^cp-.: join: started")
	f.cluster(t, "recover --rollback --yes", 5, "has been restored", "recover --snapshot before-recovery-")
	kubectl(t, f.Node("cp-1"), "create", "configmap", "since-the-restore")
	f.change(t, goBack, "only does the rest")

	f.serveAll(t, threePlanes, "configmaps", "monday", "monday", "friday")
	f.serveAll(t, threePlanes, "configmaps", "since-the-restore", "since-the-restore")
	for node, file := range ended {
		if run(t, f.Node(node), "test", "-e", file).code != 0 {
			t.Errorf("the pod on %s has not had its grace period", node)
		}
	}
	f.settled(t, "cp-1", 3)
	f.cluster(t, "status", 0)
}

func (f *fleetLab) givesUpReturnedMember(t *testing.T) {
	survivor, worker := f.Node("cp-3"), f.Node("worker-1")
	f.cutPower(t, "cp-1", "cp-2")
	f.change(t, "recover --lost cp-1,cp-2")
	kubectl(t, survivor, "create", "configmap", "since-the-recovery")
	f.powerOn(t, "cp-1")
	eventually(t, 2*time.Minute, "the old member runs", func() (bool, string) {
		return run(t, f.Node("cp-1"), "pgrep", "-x", "etcd").code == 0, "it does not"
	})
	f.cluster(t, "status", 1, "cp-1 was replaced on ", "keep the data of the recovered cluster, cp-3")

	// The worker cannot get hactl.
	must(t, worker, "sh", "-c", `rm -r "$0" "$1"; touch "$1"`, nodeinfo.InstallPath, state.ProgramsDir)
	containers := func(n *nodes.Node, name string) string { return must(t, n, "crictl", "ps", "--quiet", "--name", name) }
	proxies := map[*nodes.Node]string{worker: containers(worker, "kube-proxy"), survivor: containers(survivor, "kube-proxy")}
	member := containers(survivor, "etcd")
	f.change(t, "recover --lost cp-1,cp-2", "recover --snapshot before-recovery-cp-1", "worker-1 lacks this version of hactl")
	for n, before := range proxies {
		if containers(n, "kube-proxy") == before {
			t.Errorf("kube-proxy of %s has not restarted", n.Name())
		}
	}
	if containers(survivor, "etcd") != member {
		t.Error("the member that was kept has restarted")
	}
	f.serveAll(t, []string{"cp-1", "cp-3"}, "configmaps", "since-the-recovery", "since-the-recovery")

	// A host that joins by a node command gets the records from etcd.
	joiner := f.Node("cp-1")
	records := must(t, joiner, "cat", history.HistoryFile)
	mustHactl(t, joiner, "reset", "--force")
	must(t, joiner, "rm", history.HistoryFile)
	mustHactl(t, survivor, "node", "remove", "cp-1", "--force")
	invitation := mustHactl(t, survivor, "token", "create", "--control-plane").stdout
	words := strings.Fields(strings.ReplaceAll(invitation[strings.Index(invitation, "hactl join"):], "\\", ""))
	mustHactl(t, joiner, append(words[1:10], "--ignore-preflight-errors=SystemVerification")...)
	id := strings.Fields(must(t, survivor, "sh", "-c", "hactl node facts | grep -m1 '^  clusterID'"))[1]
	if got := must(t, joiner, "cat", history.HistoryFile); !strings.Contains(got, strings.Trim(id, `"`)) {
		t.Errorf("the records of a host that has joined lack the cluster %s:\n%s\nbefore:\n%s", id, got, records)
	}
}
