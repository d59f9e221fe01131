package cluster_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/plan/step"
)

const (
	lostEndpointSteps = "the-endpoint-is-lost"
	otherEventTTL     = "apiServer: {extraArgs: [{name: event-ttl, value: 2h}]}"
)

func TestStatusSeesTheDeadEndpoint(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.Machines["lb-1"].Off = true
		s.diagnose().exits(1, "The API works, but none of these may fail now: lb-2.").lacks(lostEndpointSteps)
		s.Machines["lb-2"].Off = true
		s.diagnose().exits(1, "belongs to lb-1, lb-2, which do not answer", lostEndpointSteps).lacks("The API works")
		s.set("ClusterConfiguration", otherEventTTL)
		s.plan().exits(1, "The API is down now.", "the endpoint does not lead to them")
	})
}

func TestStatusNamesAnAbsentLoadBalancerThatHadTheEndpoint(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.file = withoutLine(s.file, "name: lb-2")
		s.input()
		s.edit("10.0.0.100", s.Machines["lb-1"].Addresses[0])
		s.apply().exits(0)
		s.markAbsent("lb-1")
		s.diagnose().lacks(lostEndpointSteps)
		s.Machines["lb-1"].Off = true
		s.diagnose().exits(1, "belongs to lb-1, which does not answer", lostEndpointSteps)
	})
}

// createBehind creates a cluster whose endpoint has no load balancer.
func (s *site) createBehind(endpoint string) {
	s.Helper()
	s.edit("loadBalancer: {virtualIP: 10.0.0.100/24}\n", "")
	s.edit("10.0.0.100:16443", endpoint)
	s.apply().exits(0)
}

func TestStatusNamesTheHostOfTheEndpoint(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createBehind("10.0.0.11:6443")
		s.Machines["cp-1"].Off = true
		for _, edit := range []func(){func() {}, func() { s.edit("10.0.0.11:6443", "10.0.0.12:6443") }, func() { s.markAbsent("cp-1") }} {
			edit()
			s.diagnose().exits(1, "cannot be reached at its endpoint 10.0.0.11:6443", "belongs to cp-1, which does not answer", lostEndpointSteps).
				lacks("The API works")
		}
	})
}

func TestStatusNamesTheHostOfTheEndpointWithoutAQuorum(t *testing.T) {
	for survivor, isStranded := range map[string]bool{"cp-1": false, "cp-3": true} {
		simulate(t, "stacked", func(s *site) {
			s.createBehind("10.0.0.11:6443")
			for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
				s.Machines[name].Off = name != survivor
			}
			o := s.diagnose().exits(1, "etcd has no quorum").lacks("The API works")
			if isStranded {
				o.exits(1, "10.0.0.11:6443 belongs to cp-1, which does not answer", lostEndpointSteps)
			} else {
				o.lacks(lostEndpointSteps)
			}
		})
	}
}

func TestStatusNamesTheHostOfOneAddressOfTheEndpoint(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.Names["api.example.com"] = "10.0.0.11 10.0.0.12 10.0.0.13"
		s.createBehind("api.example.com:6443")
		s.diagnose().exits(0).lacks(lostEndpointSteps)
		s.Machines["cp-3"].Off = true
		s.diagnose().exits(1, "The API works", "10.0.0.13:6443 belongs to cp-3, which does not answer", lostEndpointSteps)

		s.markAbsent("cp-3")
		s.in.Lost = []string{"cp-3"}
		s.apply().exits(0)
		s.diagnose().exits(1, "belongs to cp-3, which is not a node of the cluster", lostEndpointSteps)
		s.Names["api.example.com"] = "10.0.0.11 10.0.0.12"
		s.diagnose().exits(0).lacks(lostEndpointSteps)
	})
}

func TestCostCountsTheMovesOfKubeVIP(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.createWithKubeVIP()
		s.set("ClusterConfiguration", otherEventTTL)
		s.plan().exits(0, "interrupts the API").lacks("The API stays available")
	})
}

func TestCostOfARecoveryKnowsThatTheAPIWorks(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		from, _ := s.monday()
		s.in.AllowDataLoss = true
		s.recover(from).exits(0)
		equal(s, "what going back says of the API", []step.Availability{step.Interrupted}, s.promised)

		s.RestoreByHand("cp-3")
		s.in.Lost = []string{"cp-3"}
		s.recover(cluster.Snapshot{}).exits(0)
		equal(s, "what the end of a split says of it", []step.Availability{step.MayPause}, s.promised)
	})
}

func TestStatusBeginsWithChecksThatRanOutOfTime(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		r, err := cluster.Status(s.Context(), s.input())
		noError(s, err)
		r.Cluster.Incomplete = true
		first, _, _ := strings.Cut(s.saw(r, nil).exits(0).lacks("Nothing needs attention").text, "\n")
		equal(s, "the first line", "Some checks have run out of time, so this status is incomplete.", first)
	})
}
