package cluster_test

import (
	"strings"
	"testing"
)

func TestApplyClosesThePortOfAnEarlierFlannel(t *testing.T) {
	for version, software := range map[string]string{"v0.29.0": "", "v0.29.1": "software: {flannel: v0.29.1}"} {
		simulate(t, "stacked", func(s *site) {
			s.apply().exits(0)
			s.UnguardedFlannel = true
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
		s.UnguardedFlannel = true
		s.Flannel = "patched"
		s.apply().exits(0, "stays open on public addresses").unchanged()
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
