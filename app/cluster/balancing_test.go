package cluster_test

import (
	"testing"
	"time"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/app/cluster/clustertest"
	"github.com/hactl/hactl/internal/nodeinfo"
)

var allServers = []string{"cp-1=10.0.0.11:6443", "cp-2=10.0.0.12:6443", "cp-3=10.0.0.13:6443"}

func TestDoneIncludesTheLoadBalancers(t *testing.T) {
	hold := func(s *site, hosts ...string) {
		for _, name := range hosts {
			s.Machines[name].Addresses = append(s.Machines[name].Addresses, "10.0.0.100")
		}
	}
	for name, c := range map[string]struct {
		example string
		harm    func(*site)
		want    string
	}{
		"StaleList": {"stacked", func(s *site) { s.Machines["cp-1"].LoadBalancer.Servers = allServers[:1] },
			"the load balancer on cp-1 does not know the API server of cp-2, cp-3"},
		"TwoControlPlanes": {"stacked", func(s *site) { hold(s, "cp-1", "cp-3") }, "cp-1, cp-3 hold the virtual address 10.0.0.100"},
		"TwoBalancers":     {"external-etcd", func(s *site) { hold(s, "lb-1", "lb-2") }, "lb-1, lb-2 hold the virtual address 10.0.0.100"},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, c.example, func(s *site) {
				s.apply().exits(0)
				c.harm(s)
				s.saw(cluster.Status(s.Context(), s.input())).exits(1, c.want)
				s.apply().exits(1, c.want)
			})
		})
	}
}

func TestStatusSaysThatNoHostHoldsTheAddress(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.apply().exits(0)
		s.Machines["lb-1"].LoadBalancer.VirtualIP, s.Machines["lb-2"].LoadBalancer.VirtualIP = "", ""
		s.saw(cluster.Status(s.Context(), s.input())).exits(1, "no host holds the virtual address 10.0.0.100")
	})
}

func TestALoadBalancerGetsTimeToFollow(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		late, began := s.Machines["cp-1"], time.Now()
		late.LoadBalancer.Servers = allServers[:2]
		s.Before = func(m *clustertest.Machine, _ string) error {
			if m == late && time.Since(began) > 30*time.Second {
				late.LoadBalancer.Servers = allServers
			}
			return nil
		}
		s.apply().exits(0, "Nothing to do.")
	})
}

func TestStatusFailsForAServiceThatKeepsFailing(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.apply().exits(0)
		s.Machines["cp-2"].FailingServices = []nodeinfo.FailingService{{Unit: "hactl-lb-sync.service", Error: "jit compilation failed"}}
		s.saw(cluster.Status(s.Context(), s.input())).exits(1, "hactl-lb-sync.service runs, but keeps failing at its job: jit compilation failed")
	})
}
