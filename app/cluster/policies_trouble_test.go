package cluster_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/addons/netpolicy"
	"github.com/hactl/hactl/internal/faults"
)

const bundleWithoutController = "testdata/released/55ed363/bundle.zip"

func TestRestoreRemovesOnlyTheRulesOfAControllerThatIsGone(t *testing.T) {
	for _, example := range []string{"single", "stacked", "external-etcd"} {
		for _, restored := range []clustertest.Policies{{}, {State: netpolicy.On, Mode: netpolicy.Enforce}} {
			simulate(t, example, func(s *site) {
				from := s.withOldSnapshot()
				s.Policies = restored
				s.Policies.Ruled = []string{"cp-1"}
				s.goBackTo(from).exits(0)
				equal(s, "the rules have stayed", restored.State == netpolicy.On, len(s.Policies.Ruled) > 0)
				equal(s, "the mode of the controller", restored.Mode, s.Policies.Mode)
			})
		}
	}
}

func TestRestoreEndsAlthoughLeftRulesStay(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from := s.withOldSnapshot()
		s.Policies = clustertest.Policies{Ruled: []string{"worker-1"}}
		s.failOn("cp-1", "node network-policies clean", errInjected)
		s.goBackTo(from).exits(faults.CodeFailed, "outdated rules", "hactl cluster apply")
		s.Before = nil
		s.apply().exits(0)
		equal(s, "nodes with rules", 0, len(s.Policies.Ruled))
	})
}

func TestApplyRemovesRulesThatOnlyAWorkerHas(t *testing.T) {
	for line, want := range map[string]netpolicy.State{"": netpolicy.Unset, "networkPolicies: false": netpolicy.Off} {
		simulate(t, "stacked", func(s *site) {
			s.createWithoutPolicies()
			s.Policies.Ruled = []string{"worker-1"}
			s.set("Hosts", line)
			s.apply().exits(0)
			equal(s, "nodes with rules", 0, len(s.Policies.Ruled))
			s.hasPolicies(want, "")
			s.apply().exits(0).unchanged()
		})
	}
}

func TestKilledRemovalContinuesWhileANodeIsDown(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.set("Hosts", "networkPolicies: false")
		s.Policies.State = netpolicy.Off
		s.powerOff("worker-1")
		s.apply()
		s.hasPolicies(netpolicy.Off, netpolicy.Remove)
	})
}

func TestFailedAdoptionKeepsTheEarlierChoice(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.set("Hosts", "networkPolicies: false")
		s.apply().exits(0)
		s.Policies.CutsOff = "worker-1"
		s.edit("networkPolicies: false", "networkPolicies: true")
		s.apply().exits(faults.CodeFailed)
		s.hasPolicies(netpolicy.Off, "")
	})
}

func TestStatusComparesPoliciesWithTheFile(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.set("Hosts", "networkPolicies: true")
		s.apply().exits(0)
		s.status().exits(0)
		for _, state := range []netpolicy.State{"", netpolicy.Off} {
			s.Policies = clustertest.Policies{State: state}
			s.status().exits(1, "NetworkPolicies are not enforced", "hactl cluster apply")
			s.apply().exits(0)
			s.status().exits(0)
		}
		s.edit("networkPolicies: true", "networkPolicies: false")
		s.status().exits(0, "the cluster enforces NetworkPolicies")
	})
}

func TestOlderBundleStopsNoRunOfAFileThatAsksForPolicies(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.set("Hosts", "networkPolicies: true")
		s.applyBundle(bundleWithoutController).exits(faults.CodeFailed, "the bundle lacks kube-router").allRun("v1.37.1")
		s.hasPolicies("", "")
		s.status().exits(1, "NetworkPolicies are not enforced")
		s.apply().exits(0)
		s.hasPolicies(netpolicy.On, netpolicy.Enforce)

		s.add("worker-9", "worker")
		s.applyBundle(bundleWithoutController).exits(0, "if worker-9 is offline")

		s.Data = "old"
		from := withPassphrase(s.writeLocal("old.snapshot", s.Snapshot(passphrase+"\n")), passphrase)
		s.in.AllowDataLoss = true
		in := s.input()
		done, err := in.UseBundle(s.Context(), bundleWithoutController)
		if err != nil {
			s.Fatal(err)
		}
		defer done()
		s.saw(cluster.Recover(s.Context(), in, from)).exits(0)
	})
}

func TestDefaultControllerFailsNoCreationThatPullsNothing(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.edit("name: cp-1,", "name: cp-1, nodeRegistration: {ignorePreflightErrors: [ImagePull]},")
		s.Policies.Offline = true
		s.apply().exits(0)
		s.hasPolicies(netpolicy.On, netpolicy.Enforce)
	})
}

func TestNewNodeGetsASecondAddressOnlyForTheController(t *testing.T) {
	for _, hasController := range []bool{true, false} {
		simulate(t, "single", func(s *site) {
			s.set("ClusterConfiguration", `networking: {podSubnet: "10.244.0.0/16,fd00:10:244::/56"}`)
			s.plan()
			s.Machines["cp-1"].Addresses = append(s.Machines["cp-1"].Addresses, "fd00::11")
			s.apply().exits(0)
			if !hasController {
				s.Policies = clustertest.Policies{}
			}
			s.add("worker-9", "worker")
			s.plan()
			worker := s.Machines["worker-9"]
			worker.Addresses = append(worker.Addresses, "fd00::29")
			s.apply().exits(0)
			equal(s, "it has both addresses", hasController, strings.Contains(worker.Disk["/var/lib/kubelet/kubeadm-flags.env"], "fd00::29"))
		})
	}
}
