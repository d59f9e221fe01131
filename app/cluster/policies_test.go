package cluster_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/faults"
)

func (s *site) hasPolicies(state netpolicy.State, mode netpolicy.Mode) {
	s.Helper()
	equal(s, "the choice", state, s.Policies.State)
	equal(s, "the mode of the controller", mode, s.Policies.Mode)
}

// createWithoutPolicies leaves the cluster of an earlier release.
func (s *site) createWithoutPolicies() {
	s.Helper()
	s.apply().exits(0)
	s.Policies = clustertest.Policies{}
}

func TestNewClusterEnforcesPolicies(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.plan().exits(0, "policy controller")
		pulls := strings.Join(s.imagePullsOf("worker-1"), "\n")
		equal(s, "a pull of the controller", true, strings.Contains(pulls, "--image=docker.io/cloudnativelabs/kube-router:"))
		s.hasPolicies(netpolicy.On, netpolicy.Enforce)
		s.apply().exits(0).unchanged()
	})
}

func TestControllerThatCannotBePulledStopsACreation(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.Unpublished = []string{release.KubeRouter.Default()}
		s.apply().exits(faults.CodePreflight, "kube-router", "cannot be pulled").neverRan("hactl init")
		s.set("Hosts", "networkPolicies: false")
		s.apply().exits(0)
		s.hasPolicies(netpolicy.Off, "")
		s.apply().exits(0).unchanged()
	})
}

func TestOlderClusterGetsPoliciesOnlyIfTheFileAsks(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createWithoutPolicies()
		s.apply().exits(0).unchanged()
		s.add("worker-9", "worker")
		equal(s, "a pull of the controller", false, strings.Contains(strings.Join(s.imagePullsOf("worker-9"), "\n"), "kube-router"))
		s.hasPolicies("", "")

		s.set("Hosts", "networkPolicies: true")
		s.plan().exits(0, "ahead of the hosts' own filter rules")
		s.apply().exits(0).ran("cp-1: node network-policies on")
		s.hasPolicies(netpolicy.On, netpolicy.Enforce)
		s.edit("networkPolicies: true\n", "")
		s.apply().exits(0).unchanged()
	})
}

func TestControllerGoesIfTheCheckFails(t *testing.T) {
	for _, node := range []string{"cp-1", "worker-1"} {
		simulate(t, "stacked", func(s *site) {
			s.createWithoutPolicies()
			s.Policies.CutsOff = node
			s.set("Hosts", "networkPolicies: true")
			s.apply().exits(faults.CodeFailed)
			s.hasPolicies(netpolicy.Unset, "")
			s.Policies.CutsOff = ""
			s.apply().exits(0)
			s.hasPolicies(netpolicy.On, netpolicy.Enforce)
		})
	}
}

func TestUnfinishedAdoptionFollowsTheFile(t *testing.T) {
	for line, want := range map[string]netpolicy.State{
		"": netpolicy.Unset, "networkPolicies: true": netpolicy.On, "networkPolicies: false": netpolicy.Off,
	} {
		simulate(t, "stacked", func(s *site) {
			s.apply().exits(0)
			s.Policies.State = netpolicy.Trial
			s.set("Hosts", line)
			s.apply().exits(0).ran("cp-1: node network-policies " + string(want))
			s.apply().exits(0).unchanged()
		})
	}
}

func TestRemovalOfPoliciesWaitsForANodeThatIsDown(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.powerOff("worker-1")
		s.set("Hosts", "networkPolicies: false")
		s.apply().ran("cp-1: node network-policies off")
		s.hasPolicies(netpolicy.Off, netpolicy.Remove)
		s.apply().neverRan("network-policies")
		s.powerOn("worker-1")
		s.apply().exits(0)
		s.hasPolicies(netpolicy.Off, "")
	})
}

func TestControllerIsLeftOutBesideAnotherEnforcer(t *testing.T) {
	const daemonSet = `{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: policies, namespace: kube-system},
  spec: {template: {spec: {hostNetwork: true, containers: [{name: a, image: "registry.k8s.io/networking/kube-network-policies:v1.2.0"}]}}}}`
	simulate(t, "stacked", func(s *site) {
		s.writeLocal("enforcer.yaml", daemonSet)
		s.set("Hosts", "manifests: [enforcer.yaml]")
		s.apply().exits(0, "DaemonSet kube-system/policies enforces them")
		s.hasPolicies("", "")
	})
	simulate(t, "stacked", func(s *site) {
		s.createWithoutPolicies()
		s.Policies.Other = "calico-system/calico-node"
		s.set("Hosts", "networkPolicies: true")
		s.apply().exits(0, "calico-system/calico-node").unchanged()
	})
}

func TestOlderBundleCreatesAClusterWithoutPolicies(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.applyBundle(bundleWithoutController).exits(0, "the bundle lacks kube-router")
		s.hasPolicies("", "")
		s.set("Hosts", "networkPolicies: true")
		s.applyBundle(bundleWithoutController).exits(faults.CodeFailed, "the bundle lacks kube-router").unchanged()
	})
}

func TestNewBundleHasTheController(t *testing.T) {
	file, err := makeBundle(t, cluster.BundleInput{}, "")
	noError(t, err)
	simulate(t, "stacked", func(s *site) {
		s.applyBundle(file).exits(0)
		s.hasPolicies(netpolicy.On, netpolicy.Enforce)
	})
}

func TestDualStackNodesRegisterWithBothAddresses(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.set("ClusterConfiguration", `networking: {podSubnet: "10.244.0.0/16,fd00:10:244::/56"}`)
		s.plan().exits(0, "cannot tell the second address of cp-1")
		s.set("Hosts", "networkPolicies: true")
		s.plan().exits(faults.CodePreflight, "node-ip", "networkPolicies: false")
		s.Machines["cp-1"].Addresses = append(s.Machines["cp-1"].Addresses, "fd00::11")
		s.apply().exits(0)
		s.hasPolicies(netpolicy.On, netpolicy.Enforce)
		s.Machines["cp-1"].Addresses = append(s.Machines["cp-1"].Addresses, "fd00::12")
		s.apply().exits(0).unchanged()
	})
}
