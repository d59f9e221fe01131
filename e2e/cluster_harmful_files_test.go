//go:build linux && e2e && soak

package e2e

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestFleetHarm gives wrong and stale files to a cluster whose endpoint is the address of its first
// control plane, and then follows the advice of each refusal that has a change to offer.
func TestFleetHarm(t *testing.T) {
	t.Parallel()
	f := startFleet(t, nodes.Options{Name: "fleet-harm", ControlPlanes: 2, Workers: 1}, "single")
	installCrictl(t, f.Lab)
	version := f.Versions().Kubernetes
	f.edit(t, version, version+"\nclusterName: production\ncontrolPlaneEndpoint: 10.0.0.11:6443\n"+
		"dns: {disabled: true}\nnetworking: {podSubnet: "+podCIDR+"}")
	f.edit(t, "kind: Hosts\npodNetwork: flannel\n", localMirror)
	f.file += "- {name: cp-2, address: 10.0.0.12, role: control-plane}\n- {name: worker-1, address: 10.0.0.21}\n"
	f.change(t, "apply")
	network(t, f.Lab)
	f.settled(t, "cp-2", 2)

	t.Run("OtherName", f.refusesOtherName)
	t.Run("Downgrade", func(t *testing.T) {
		stale, older := *f, version[:strings.LastIndex(version, ".")]+".0"
		stale.edit(t, version, older)
		stale.flags = "--no-snapshot --adopt-kubelets --allow-outage"
		f.untouched(t, func() {
			stale.cluster(t, "plan", 0, "downgrade to "+older, "warning: downgrade: the control plane goes from "+version+" back to "+older)
			stale.cluster(t, "apply --yes", 5, "the plan is a downgrade", "--allow-downgrade")
			f.put(t, "answer", "y\nn\n")
			stale.cluster(t, "apply <answer", 1, "This is a downgrade.", "nothing was changed")
		})
	})
	prerequisite(t, "Endpoint", f.removesEndpointHost)
	t.Run("HostKey", f.removesWorkerWithOtherKey)
}

// untouched checks that do leaves the Nodes and their files as they are, and the endpoint working.
func (f *fleetLab) untouched(t *testing.T, do func()) {
	t.Helper()
	state := func() (text string) {
		for _, name := range []string{"cp-1", "cp-2", "worker-1"} {
			text += must(t, f.Node(name), "sh", "-c", "find /etc/kubernetes -type f | sort | xargs sha256sum")
		}
		return text + kubectl(t, f.Node("cp-2"), "get", "nodes", "-o", "jsonpath={.items[*].metadata.uid} {.items[*].spec.unschedulable}")
	}
	before := state()
	do()
	if after := state(); after != before {
		t.Errorf("the cluster has changed:\n%s\n\n%s", before, after)
	}
	waitEndpoint(t, f.Node("cp-2"))
}

func (f *fleetLab) refusesOtherName(t *testing.T) {
	staging, moved, partial := *f, *f, *f
	staging.edit(t, "production", "staging")
	moved.edit(t, "10.0.0.11:6443", "10.0.0.100:6443")
	partial.edit(t, "- {name: worker-1, address: 10.0.0.21}\n", "")
	f.put(t, "answer", "staging\n")
	f.untouched(t, func() {
		staging.cluster(t, "reset <answer", 5, `belong to the cluster "production"`)
		staging.cluster(t, "reset --yes", 5, `belong to the cluster "production"`)
		moved.cluster(t, "reset --yes", 5, "has the endpoint "+f.Node("cp-1").Address().String()+":6443")
		partial.cluster(t, "reset <answer", 1, "name      production", "Nodes     3:", "not in the file: worker-1", "nothing was changed")
	})
	if facts := mustHactl(t, f.Node("cp-2"), "node", "facts").stdout; !strings.Contains(facts, "name: production") {
		t.Errorf("without the API, the name would not be known:\n%s", facts)
	}
}

func (f *fleetLab) removesEndpointHost(t *testing.T) {
	f.edit(t, "cp-1,", "cp-1, absent: true,")
	f.untouched(t, func() {
		f.cluster(t, "apply --yes", 5, "cp-1: it would stop serving the endpoint", "set controlPlaneEndpoint")
	})
	f.edit(t, "10.0.0.11:6443", "10.0.0.12:6443")
	f.change(t, "apply --allow-outage --skip-check")
	cp := f.Node("cp-2")
	f.isReset(t, "cp-1")
	f.hasNodes(t, "cp-2", "cp-2 worker-1")
	kubectl(t, cp, "delete", "lease", "worker-1", "--namespace=kube-node-lease")
	kubectl(t, cp, "wait", "--for=create", "lease/worker-1", "--namespace=kube-node-lease", "--timeout=1m")
}

func (f *fleetLab) removesWorkerWithOtherKey(t *testing.T) {
	worker := f.Node("worker-1")
	must(t, worker, "sh", "-ec", "rm /etc/ssh/ssh_host_*; ssh-keygen -A; systemctl restart ssh")
	f.cluster(t, "status", 1, "cp-2", "the SSH host key has changed", "fix for worker-1: ", "ssh-keygen -R")
	f.cluster(t, "support support.tar.gz", 0, "note: worker-1: the SSH host key has changed", "describes cp-1, cp-2")
	f.cluster(t, "apply --yes --skip-check", 1, "worker-1 cannot be used", "ssh-keygen -R", "--lost worker-1")

	must(t, f.laptop, "sh", "-c", `echo "$0 $1" >>/root/.ssh/known_hosts`,
		worker.Address().String(), must(t, worker, "cat", "/etc/ssh/ssh_host_ed25519_key.pub"))
	recordCommands(t, worker, "/root")
	f.edit(t, "worker-1,", "worker-1, absent: true,")
	f.change(t, "apply --skip-check --lost worker-1", "worker-1 may still run")
	f.hasNodes(t, "cp-2", "cp-2")
	if got := must(t, worker, "cat", commandRecord); got != "" {
		t.Errorf("the host was contacted:\n%s", got)
	}
}
