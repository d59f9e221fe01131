package cluster_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
)

func TestApplyClosesThePortOfAnEarlierFlannel(t *testing.T) {
	for version, software := range map[string]string{"v0.29.0": "", "v0.29.1": "software: {flannel: v0.29.1}"} {
		simulate(t, "stacked", func(s *site) {
			s.apply().exits(0)
			s.Guard = vxlanguard.Settings{}
			s.set("Hosts", software)
			s.plan().exits(0, "drops 8472/udp on public addresses")
			s.apply().exits(0).ran("cp-1: node update flannel=" + version)
			s.apply().exits(0).unchanged()
		})
	}
}

func TestFlannelWithATagOfTheUserStays(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Guard = vxlanguard.Settings{}
		s.Flannel = "patched"
		s.apply().exits(0, "stays open to strangers").unchanged()
	})
}

func TestAPlanWarnsOfNewNodesWithAPublicAddress(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		const advice = "flannel uses a public address on worker-1,"
		equal(s, "a warning for private addresses", false, strings.Contains(s.plan().text, "public address"))
		s.edit("10.0.0.21", "203.0.113.21")
		s.Install("worker-1", "203.0.113.21")
		s.plan().exits(0, advice)
		s.apply().exits(0, advice)
		equal(s, "a warning after the creation", false, strings.Contains(s.plan().text, advice))
	})
}

func TestANewClusterAdmitsNoRoutesUnlessTheFileListsThem(t *testing.T) {
	for field, want := range map[string]vxlanguard.Routes{
		"": vxlanguard.NoRoutes,
		"routeToPodsFrom: [10.0.9.0/24, 10.0.8.1, 10.0.9.0/24]": "10.0.8.1/32,10.0.9.0/24",
	} {
		simulate(t, "stacked", func(s *site) {
			s.set("Hosts", field)
			s.apply().exits(0)
			equal(s, "the settings", vxlanguard.Settings{Switch: "true", Senders: vxlanguard.Nodes, Routes: want}, s.Guard)
			s.apply().exits(0).unchanged()
		})
	}
}

func TestAnOlderClusterKeepsItsRoutesUntilTheFileChooses(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Guard = vxlanguard.Settings{Switch: "true"}
		s.plan().exits(0, "admits only the nodes")
		s.apply().exits(0)
		equal(s, "the settings", vxlanguard.Settings{Switch: "true", Senders: vxlanguard.TriedNodes}, s.Guard)
		s.apply().exits(0).unchanged()

		s.set("Hosts", "routeToPodsFrom: []")
		s.plan().exits(0, "routes to pods and ClusterIPs")
		s.apply().exits(0)
		equal(s, "the routes", vxlanguard.NoRoutes, s.Guard.Routes)
		s.edit("routeToPodsFrom: []", "routeToPodsFrom: [10.0.9.0/24]")
		s.apply().exits(0)
		equal(s, "the routes", vxlanguard.Routes("10.0.9.0/24"), s.Guard.Routes)
		s.edit("routeToPodsFrom: [10.0.9.0/24]", "")
		s.apply().exits(0)
		equal(s, "the routes without the field", vxlanguard.NoRoutes, s.Guard.Routes)
	})
}

func TestTheRuleForRoutesFollowsAnAddedServiceCIDR(t *testing.T) {
	simulate(t, "single", func(s *site) {
		s.apply().exits(0)
		s.writeLocal("more.yaml", "{apiVersion: networking.k8s.io/v1, kind: ServiceCIDR, metadata: {name: more}}")
		s.set("Hosts", "manifests: [more.yaml]")
		s.Before = func(_ *clustertest.Machine, line string) error {
			if strings.HasPrefix(line, "kubectl apply") && !strings.Contains(line, "--dry-run") {
				s.ServiceRangesChanged = true
			}
			return nil
		}
		s.apply().exits(0).ran("cp-1: node update flannel=")
		equal(s, "a range without the rule", false, s.ServiceRangesChanged)
		s.apply().exits(0).unchanged()

		s.ServiceRangesChanged = true // by kubectl
		s.plan().exits(0, "ServiceCIDRs")
		s.apply().exits(0).ran("cp-1: node update flannel=")
		s.apply().exits(0).unchanged()
	})
}
