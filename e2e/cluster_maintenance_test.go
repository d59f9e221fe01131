//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestFleetCare recovers, reboots and renews the README's cluster.
func TestFleetCare(t *testing.T) {
	const more = "- {name: cp-4, address: 10.0.0.14, role: control-plane}\n- {name: cp-5, address: 10.0.0.15, role: control-plane}\n"
	f := startFleet(t, nodes.Options{Name: "fleet-care", Bare: true, ControlPlanes: 5, Workers: 1}, "stacked")
	t.Run("Recover", func(t *testing.T) {
		five := *f
		five.file += more
		five.change(t, "apply")
		five.recoverWithTwo(t)
	})
	if !f.cluster(t, "apply --yes", 0) { // creates the cluster if Recover was not selected
		t.FailNow()
	}
	t.Run("Reboot", f.rebootAll)
	t.Run("Renew", func(t *testing.T) {
		worker := f.Node("worker-1")
		must(t, worker, "sh", "-c", "echo 'maxPods: 99' >>/var/lib/kubelet/config.yaml")
		f.expire(t, "cp-1", "cp-2", "cp-3", "worker-1")
		f.cluster(t, "apply --yes", 5, "hactl cluster renew all")
		f.change(t, "renew all")
		kubectl(t, f.Node("cp-3"), "wait", "node/worker-1", "--for=jsonpath={.status.capacity.pods}=99", "--timeout=1m")
		must(t, worker, "test", "!", "-e", "/etc/kubernetes/bootstrap-kubelet.conf")
		f.settled(t, "cp-3", 3)
	})
	t.Run("Snapshot", f.restoreOnBareHosts)
}

func (f *fleetLab) powerOn(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if err := f.Node(name).Boot(t.Context()); err != nil {
			t.Fatal(err)
		}
		must(t, f.Node(name), "systemctl", "start", "ssh")
	}
}

// recoverWithTwo leaves two of five control planes, of which cp-2 has missed a write.
func (f *fleetLab) recoverWithTwo(t *testing.T) {
	f.cluster(t, "recover --yes", 5, "nothing to recover")
	latest := f.Node("cp-3")
	mustHactl(t, f.Node("cp-2"), "node", "stop", "--yes")
	kubectl(t, latest, "create", "namespace", "latest", "--server", "https://"+latest.Address().String()+":6443")
	f.cutPower(t, "cp-4", "cp-5")
	f.wipe(t, "cp-1")
	must(t, f.Node("cp-2"), "sh", "-c", "rm /var/lib/hactl/maintenance.json; systemctl start kubelet")
	f.change(t, "recover --lost cp-4,cp-5", "cp-3: its log ends last")
	f.hasNodes(t, "cp-1", "cp-1 cp-2 cp-3 worker-1")
	kubectl(t, f.Node("cp-2"), "get", "namespace", "latest")
	f.settled(t, "cp-1", 3)
}

// rebootAll kills the operator while cp-2 reboots, and keeps that host off for one run.
func (f *fleetLab) rebootAll(t *testing.T) {
	cp, hosts := f.Node("cp-3"), []string{"cp-1", "cp-2", "cp-3", "worker-1"}
	kubectl(t, cp, "cordon", "worker-1")
	f.cluster(t, "reboot --if-needed", 0, "Nothing to do.")
	const bootID = "/proc/sys/kernel/random/boot_id"
	const anew = "reboot --run 'cat " + bootID + " >>/root/boots'"
	reboot := anew + " --booted-before " + time.Now().UTC().Format(time.RFC3339)
	f.killAt(t, reboot, "cp-2: node reboot: reboot finished")
	f.cutPower(t, "cp-2")
	f.cluster(t, anew+" --yes", 1, "the reboot has to wait") // a continued run would first wait for cp-2
	must(t, cp, "test", "!", "-e", "/root/boots")
	f.powerOn(t, "cp-2")
	f.change(t, reboot)
	for _, name := range hosts {
		if boots := strings.Fields(must(t, f.Node(name), "cat", "/root/boots", bootID)); len(boots) != 2 || boots[0] == boots[1] {
			t.Errorf("the boots of %s: %q", name, boots)
		}
	}
	if got := kubectl(t, cp, "uncordon", "worker-1"); strings.Contains(got, "already") {
		t.Error("a person's cordon was lifted")
	}
	f.settled(t, "cp-3", 3)
}

func (f *fleetLab) restoreOnBareHosts(t *testing.T) {
	cp := f.Node("cp-2")
	kubectl(t, cp, "create", "namespace", "saved")
	mustHactl(t, cp, "etcd", "snapshot", "save", savedFile, "--recipient", must(t, f.laptop, "cat", "/root/.ssh/id_ed25519.pub"))
	saved, err := cp.ReadFile(t.Context(), savedFile)
	if err != nil {
		t.Fatal(err)
	}
	f.put(t, "saved", string(saved))
	f.wipe(t, "cp-1", "cp-2", "cp-3")
	f.change(t, "recover --snapshot saved --identity .ssh/id_ed25519")
	f.hasNodes(t, "cp-3", "cp-1 cp-2 cp-3 worker-1")
	kubectl(t, cp, "get", "namespace", "saved")
	f.settled(t, "cp-2", 3)
	f.cluster(t, "apply", 0, "Nothing to do.")
}

// TestFleetEtcdHosts renews and recovers three etcd hosts, which one control plane uses.
func TestFleetEtcdHosts(t *testing.T) {
	t.Parallel()
	f := startFleet(t, nodes.Options{Name: "fleet-etcd", Bare: true, ControlPlanes: 1, EtcdHosts: 3}, "single")
	f.edit(t, "hosts:\n", `hosts:
- {name: etcd-1, address: 10.0.0.31, role: etcd}
- {name: etcd-2, address: 10.0.0.32, role: etcd}
- {name: etcd-3, address: 10.0.0.33, role: etcd}
`)
	const ca = pkiDir + "/etcd/ca"
	cp, hosts := f.Node("cp-1"), []string{"etcd-1", "etcd-2", "etcd-3", "cp-1"}
	cert, key := oldCA(t, "etcd-ca")
	must(t, f.Node("etcd-1"), "sh", "-c", `umask 077; mkdir -p ${0%/*}; printf %s "$1" >$0.crt; printf %s "$2" >$0.key`, ca, string(cert), string(key))
	f.change(t, "apply")
	t.Run("RenewCA", func(t *testing.T) {
		f.change(t, "renew etcd-ca --allow-outage")
		for _, name := range hosts {
			facts := mustHactl(t, f.Node(name), "node", "facts", ca+".crt").stdout
			if must(t, f.Node(name), "cat", ca+".crt")+"\n" == string(cert) || !strings.Contains(facts, "readers:") || strings.Contains(facts, "unread:") {
				t.Errorf("%s still uses the old certificate:\n%s", name, facts)
			}
		}
	})
	t.Run("Recover", func(t *testing.T) {
		f.cluster(t, "recover --yes", 5, "nothing to recover")
		kubectl(t, cp, "create", "namespace", "kept")
		f.wipe(t, "etcd-1")
		must(t, f.Node("etcd-2"), "systemctl", "stop", "hactl-etcd")
		f.change(t, "recover --lost etcd-2")
		kubectl(t, cp, "label", "namespace", "kept", "written=yes")
		f.settled(t, "cp-1", 3)
		f.cluster(t, "apply", 0, "Nothing to do.")
	})
	t.Run("Renew", func(t *testing.T) {
		f.expire(t, hosts...)
		f.change(t, "renew all")
		f.settled(t, "cp-1", 3)
	})
}
