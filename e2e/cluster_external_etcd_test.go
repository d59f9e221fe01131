//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestFleetExternal creates the external topology with one command, and then loses and
// replaces a host of each role.
func TestFleetExternal(t *testing.T) {
	o := nodes.Options{Name: "fleet-external", Bare: true, ControlPlanes: 3, Workers: 1, EtcdHosts: 3, LoadBalancers: 2}
	f := startFleet(t, o, "external-etcd")
	f.change(t, "apply")
	f.cluster(t, "apply", 0, "Nothing to do.")
	f.cluster(t, "status", 0, "1 may fail")
	prerequisite(t, "Replace", f.replaceOneOfEachRole)
	t.Run("Renew", func(t *testing.T) {
		const cert = "/etc/kubernetes/pki/apiserver-etcd-client.crt"
		before := must(t, f.Node("cp-3"), "cat", cert)
		f.change(t, "renew all")
		if must(t, f.Node("cp-3"), "cat", cert) == before {
			t.Error("cp-3 has kept its certificate for etcd")
		}
	})
	t.Run("Reset", func(t *testing.T) {
		f.change(t, "reset")
		f.isReset(t, "lb-1", "lb-2", "etcd-1", "etcd-2", "etcd-3", "cp-1", "cp-2", "cp-3", "worker-1")
		f.cluster(t, "plan", 0, "there is no etcd yet", "there is no cluster yet")
	})
}

func (f *fleetLab) replaceOneOfEachRole(t *testing.T) {
	cp, balancer := f.Node("cp-2"), "lb-1"
	if must(t, f.Node(balancer), "ip", "address", "show", "to", nodes.SpareAddress.String()) == "" {
		balancer = "lb-2"
	}
	kubectl(t, cp, "create", "namespace", "kept")
	lost := []*nodes.Node{f.Node(balancer), f.Node("etcd-1"), f.Node("cp-1"), f.Node("worker-1")}
	each(t, lost, func(n *nodes.Node) error { return n.PowerOff(t.Context()) })
	began := time.Now()
	waitEndpoint(t, cp)
	t.Logf("a write through the virtual address succeeded after %.1f s", time.Since(began).Seconds())
	f.cluster(t, "status", 1, balancer, "etcd-1", "cp-1", "worker-1")

	f.wipe(t, balancer, "etcd-1", "cp-1", "worker-1")
	f.cluster(t, "apply --yes", 5, "--lost etcd-1", "hactl cluster repair")
	f.change(t, "apply --lost etcd-1,cp-1,worker-1")
	f.hasNodes(t, "cp-1", "cp-1 cp-2 cp-3 worker-1")
	f.settled(t, "cp-1", 3)
	kubectl(t, f.Node("cp-1"), "get", "namespace", "kept")
}

// TestFleetRetire kills hactl cluster while it creates and removes etcd hosts and load balancers.
func TestFleetRetire(t *testing.T) {
	t.Parallel()
	o := nodes.Options{Name: "fleet-retire", Bare: true, ControlPlanes: 1, EtcdHosts: 3, LoadBalancers: 2}
	f := startFleet(t, o, "external-etcd")
	f.file, _, _ = strings.Cut(f.file, "- {name: cp-2")
	f.killAt(t, "apply", "etcd init: .+ started", "etcd join .*: .+ started",
		"lb install haproxy: finished", "etcd credentials export: finished")
	f.change(t, "apply")
	f.cluster(t, "status", 0, "3 of 3 voting members answer", "etcd has a member to spare", "the API needs cp-1")

	retired := f.Node("etcd-1")
	recordCommands(t, retired, "/root")
	mustHactl(t, retired, "etcd", "snapshot", "schedule", "enable", "--plain", "--verify-every=0")
	f.edit(t, "etcd-1,", "etcd-1, absent: true,")
	f.edit(t, "lb-1,", "lb-1, absent: true,")
	f.killAt(t, "apply --allow-outage", "etcd remove etcd-1: preflight started", "etcd-1: etcd snapshot schedule disable: finished")
	f.change(t, "apply --allow-outage")
	f.isReset(t, "etcd-1", "lb-1")
	// As after a lost connection, the host gets the command that moves its data once more.
	must(t, retired, "sh", "-ec", `move=$(grep flock "$0"); sh -c "$move"; ! find /var/lib/etcd* -name db | grep .`, commandRecord)
	if units := must(t, retired, "find", "/etc/systemd/system", "-name", "hactl-*"); units != "" {
		t.Errorf("units are left:\n%s", units)
	}
	waitEndpoint(t, f.Node("cp-1"))
	f.settled(t, "cp-1", 2)

	f.change(t, "reset")
	f.isReset(t, "lb-2", "etcd-2", "etcd-3", "cp-1")
}
