//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestFleetPair has the maintenance for which a control plane and a worker are enough.
func TestFleetPair(t *testing.T) {
	t.Parallel()
	f := startFleet(t, nodes.Options{Name: "fleet-pair", ControlPlanes: 1, Workers: 1, From: build.MinorBefore}, "single")
	installCrictl(t, f.Lab)
	from, to := f.Versions().Kubernetes, f.Next().Kubernetes
	// Without CoreDNS, a drain waits only for the test's own pod.
	f.edit(t, to, from+"\ndns: {disabled: true}\nnetworking: {podSubnet: "+podCIDR+"}")
	f.edit(t, "kind: Hosts\npodNetwork: flannel\n", localMirror)
	f.file += "- {name: worker-1, address: 10.0.0.21}\n"
	f.addAudit(t)
	f.change(t, "apply")
	network(t, f.Lab)
	f.addBudget(t)

	t.Run("Support", f.supportWithoutQuorum)
	f.flags = "--allow-outage --no-snapshot --adopt-kubelets"
	t.Run("WrongFile", func(t *testing.T) {
		f.put(t, "audit.yaml", "rules: nonsense")
		defer f.auditOnly(t, "/first")
		f.cluster(t, "apply --yes", 1, "cp-1: node reload", "the previous files are back")
		f.audits(t, "/first", "cp-1")
	})
	t.Run("Files", f.changeFiles)
	earlier := *f
	f.edit(t, from, to)
	t.Run("Emulate", func(t *testing.T) {
		cp := f.Node("cp-1")
		f.change(t, "apply --emulate", "emulates")
		kubectl(t, cp, "create", "namespace", "meanwhile")
		during := kubectl(t, cp, "get", "--raw", "/version")
		earlier.change(t, "apply --allow-downgrade", "warning: downgrade")
		kubectl(t, cp, "get", "namespace", "meanwhile")
		if after := kubectl(t, cp, "get", "--raw", "/version"); !strings.Contains(during, to) || !strings.Contains(after, from) {
			t.Errorf("the API server was %s, and is %s", during, after)
		}
	})
	t.Run("Budget", func(t *testing.T) {
		f.killAt(t, "apply", "cp-1: upgrade apply.*: control-plane started",
			"cp-1: upgrade etcd: control-plane started", "cp-1: upgrade node: kubelet started")
		f.finishDespiteBudget(t, "cp-1")
	})
}

func (f *fleetLab) changeFiles(t *testing.T) {
	f.auditOnly(t, "/second")
	f.put(t, "env.conf", "[Service]\nEnvironment=SITE=north\n")
	units := []string{"containerd", "kubelet"}
	for _, unit := range units {
		f.edit(t, "files:\n", "files:\n- {from: env.conf, to: /etc/systemd/system/"+unit+".service.d/env.conf, role: worker}\n")
	}
	f.change(t, "apply")
	f.audits(t, "/second", "cp-1")
	for _, unit := range units {
		must(t, f.Node("worker-1"), "sh", "-c", "grep -q SITE=north /proc/$(systemctl show -P MainPID $0)/environ", unit)
	}
}

// supportWithoutQuorum collects a report with etcd stopped and a host off, after secrets have
// reached a log.
func (f *fleetLab) supportWithoutQuorum(t *testing.T) {
	cp := f.Node("cp-1")
	token, key := must(t, cp, "hactl", "token", "create"), must(t, cp, "sed", "-n", "3p", pkiDir+"/ca.key")
	must(t, cp, "systemd-run", "--wait", "--unit=hactl-leak", "--description=leak", "sh", "-c",
		"cat "+pkiDir+"/ca.key /etc/kubernetes/admin.conf; echo leaked "+token+" password=hunter2; sleep 1")
	mustHactl(t, cp, "node", "stop", "--yes")
	defer mustHactl(t, cp, "node", "resume")
	f.cutPower(t, "worker-1")
	defer f.powerOn(t, "worker-1")
	f.cluster(t, "support support.tar.gz >output 2>&1", 0)
	t.Log(must(t, f.laptop, "sh", "-ec", "cd /root; cat output; tar -tzvf support.tar.gz"))
	text := must(t, f.laptop, "sh", "-ec", "cd /root; cat output; tar -xzOf support.tar.gz")
	for part, want := range map[string]bool{
		"note: worker-1": true, "role: control-plane": true, "leaked": true,
		token: false, key: false, "hunter2": false, "LS0tLS1CRUdJTi": false,
	} {
		if strings.Contains(text, part) != want {
			t.Errorf("%q is in the output or the archive: %t", part, !want)
		}
	}
}
