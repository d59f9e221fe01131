//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
)

const firstPlaneEntry = `{name: "cp-1", `

// startWithEndpoint returns the lab and the file of cluster new for three control planes and a worker.
// A fourth control plane and a second worker are spare.
func startWithEndpoint(t *testing.T, name, endpoint string) newcomer {
	t.Helper()
	f := startNewcomer(t, nodes.Options{Name: name, ControlPlanes: 4, Workers: 2})
	for _, n := range f.allButLaptop() {
		makeFrugal(t, n)
	}
	f.file = f.onLaptop(t, "hactl cluster new 10.0.0.11 10.0.0.12 10.0.0.13 10.0.0.21 --control-plane-endpoint "+endpoint) + "\n"
	return f
}

// replaceFirstPlane follows the manual's steps for a lost host.
func (f newcomer) replaceFirstPlane(t *testing.T) {
	t.Helper()
	f.edit(t, firstPlaneEntry, firstPlaneEntry+"absent: true, ")
	f.edit(t, "\nhosts:\n", "\nhosts:\n"+fourthControlPlane)
	f.change(t, "apply --lost cp-1 --powered-off")
	f.edit(t, "- "+firstPlaneEntry+`absent: true, address: "10.0.0.11", role: control-plane}`+"\n", "")
}

// isInOrder checks the cluster as its operator would, with a new kubeconfig on the laptop.
func (f newcomer) isInOrder(t *testing.T) {
	t.Helper()
	f.settled(t, "cp-2", 3)
	f.cluster(t, "kubeconfig >new.conf", 0)
	f.onLaptop(t, "kubectl --kubeconfig new.conf get configmap before")
	f.cluster(t, "check", 0)
	f.cluster(t, "status", 0)
	f.cluster(t, "plan --exit-code", 0)
}

// TestLostEndpoint loses the control plane whose address is the endpoint, and follows "The endpoint is lost"
// in docs/recovery.md.
func TestLostEndpoint(t *testing.T) {
	f := startWithEndpoint(t, "lost-endpoint", "10.0.0.11:6443")
	f.change(t, "apply")
	survivor := f.Node("cp-2")
	kubectl(t, survivor, "create", "configmap", "before")
	borrowed := fmt.Sprintf("%s/24 dev host0", f.Node("cp-1").Address())
	f.cutPower(t, "cp-1")
	f.cluster(t, "status", 1, "cp-1 does not answer", "recovery.md")

	f.onLaptop(t, "hactl cluster ssh cp-2 -- ip address add "+borrowed)
	waitEndpoint(t, survivor)
	f.replaceFirstPlane(t)
	f.edit(t, "10.0.0.11:6443", withBalancerPort("10.0.0.100"))
	f.edit(t, "kind: HighAvailability\n", "kind: HighAvailability\nloadBalancer: {virtualIP: 10.0.0.100/24}\n")
	f.change(t, "apply")
	f.onLaptop(t, "hactl cluster ssh cp-2 -- ip address delete "+borrowed)

	f.hasNodes(t, "cp-2", "cp-2 cp-3 cp-4 worker-1")
	f.isInOrder(t)
}

// TestEndpointWithSeveralAddresses follows "No spare address" in docs/load-balancer.md. Then a control plane
// is cut off, and its record stays for a while.
func TestEndpointWithSeveralAddresses(t *testing.T) {
	const name = "api.example.com"
	f := startWithEndpoint(t, "several-addresses", name+":6443")
	records := f.serveName(t, name, "cp-1", "cp-2", "cp-3")
	f.edit(t, "kind: HighAvailability\n", "kind: HighAvailability\napiBalancer: local\n")
	f.change(t, "apply")
	f.cluster(t, "status", 0)
	survivor := f.Node("cp-2")
	kubectl(t, survivor, "create", "configmap", "before")
	f.cluster(t, "kubeconfig --merge", 0)

	alarms := notReadyCounts(t, survivor)
	fatalIf(t, f.Node("cp-1").CutOff(t.Context()))
	for range 3 { // the answers rotate, so the dead address comes first once
		f.onLaptop(t, "kubectl get configmap before")
	}
	kubectl(t, survivor, "wait", "--for=condition=Ready=Unknown", "node/cp-1", "--timeout=3m")
	f.cluster(t, "status", 1, "cp-1 does not answer", "The API works", `delete the DNS record "`+name+" A ")
	f.edit(t, "\nhosts:\n", "\nhosts:\n- {name: worker-2, address: 10.0.0.22}\n")
	f.cluster(t, "apply --yes", 1, "Everything else is done.")
	kubectl(t, survivor, "wait", "--for=condition=Ready", "node/worker-2", "--timeout=3m")
	hasNoNewAlarm(t, survivor, alarms, "cp-1")

	f.cutPower(t, "cp-1")
	records.point(f.Lab, "cp-2", "cp-3")
	f.replaceFirstPlane(t)
	records.point(f.Lab, "cp-2", "cp-3", "cp-4")
	f.hasNodes(t, "cp-2", "cp-2 cp-3 cp-4 worker-1 worker-2")
	f.isInOrder(t)
}
