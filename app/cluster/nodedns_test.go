package cluster_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/nodeinfo"
)

func withNodeDNS(s *site) {
	s.set("HighAvailability", "failover: fast")
	s.apply().exits(0)
	s.NodeDNS = &nodeinfo.NodeDNS{Installed: true, Preferred: true}
}

const removesNodeDNS = "- DaemonSet kube-system/hactl-node-dns"

func TestAPlanLeavesACollisionWithNodeDNSToTheUser(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		withNodeDNS(s)
		const command = `kubectl -n kube-system patch poddisruptionbudget/coredns --type json -p '[{"op":"add"}]'`
		s.NodeDNS.Collisions = []nodeinfo.DNSCollision{{What: "the budget selects them", Effect: "drains hang", Command: command}}
		s.apply().exits(0, "the budget selects them; drains hang", "hactl cluster ssh ", "patch poddisruptionbudget/coredns").unchanged()
	})
}

func TestApplyMendsNodeDNS(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		withNodeDNS(s)
		s.NodeDNS.Differences = []string{"it has other volumes"}
		equal(s, "a removal is announced", false, strings.Contains(s.plan().text, removesNodeDNS))
		s.apply().exits(0).ran("cp-1: init phase addon node-dns")
	})
}

func TestAPlanAnnouncesTheRemovalOfNodeDNS(t *testing.T) {
	for name, change := range map[string]func(*site){
		"SwitchedOff":  func(s *site) { s.edit("failover: fast\n", "") },
		"TooManyNodes": func(s *site) { s.addWorkers(50) },
		"OtherOwner": func(s *site) {
			s.NodeDNS.LeftOut = "CoreDNS belongs to Helm"
			s.NodeDNS.Differences = []string{"it is no longer wanted"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, "stacked", func(s *site) {
				withNodeDNS(s)
				change(s)
				s.plan().exits(0, removesNodeDNS)
			})
		})
	}
}
