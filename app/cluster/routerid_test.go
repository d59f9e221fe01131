package cluster_test

import (
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/internal/faults"
)

func (s *site) routerID(host string) int { return s.Machines[host].LoadBalancer.RouterID }

func TestNewBalancerHostsGetTheirOwnRouterID(t *testing.T) {
	used := map[int]bool{51: true}
	for _, address := range []string{"10.0.0.100", "10.0.0.101"} {
		simulate(t, "external-etcd", func(s *site) {
			s.edit("10.0.0.100", address)
			s.apply().exits(0)
			id := s.routerID("lb-1")
			equal(s, "the ID is used", false, used[id])
			equal(s, "the partner's ID", id, s.routerID("lb-2"))
			used[id] = true
			s.apply().exits(0).unchanged()
		})
	}
}

// createWithID51 leaves what an earlier hactl made of a file without an ID.
func (s *site) createWithID51() {
	s.set("Hosts", "keepalived: {routerID: 51}")
	s.apply().exits(0)
	s.edit("keepalived: {routerID: 51}\n", "")
}

func TestBalancerHostsKeepTheirRouterID(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.createWithID51()
		s.apply().exits(0).unchanged()

		s.wipe("lb-1")
		s.add("lb-0", "load-balancer")
		s.apply().exits(0)
		equal(s, "IDs", []int{51, 51, 51}, []int{s.routerID("lb-0"), s.routerID("lb-1"), s.routerID("lb-2")})
	})
}

func TestUnknownRouterIDIsNamed(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.createWithID51()
		s.wipe("lb-1")
		s.Machines["lb-2"].Off = true
		s.apply().exits(faults.CodeFailed, "because the ID of lb-2 is not known")
		s.Machines["lb-2"].Off = false
		s.apply().exits(faults.CodeFailed, "lb-2 has 51", "set keepalived.routerID")
		s.set("Hosts", "keepalived: {routerID: 51}")
		s.apply().exits(0)
		equal(s, "the partner's ID", s.routerID("lb-1"), s.routerID("lb-2"))
	})
}

func TestControlPlanesKeepTheirRouterID(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		unnamed := s.file
		s.edit("{virtualIP:", "{routerID: 51, virtualIP:")
		s.apply().exits(0)
		s.file = unnamed
		s.apply().exits(0).unchanged()

		s.add("cp-4", "control-plane")
		s.set("ClusterConfiguration", "apiServer: {extraArgs: [{name: v, value: '2'}]}")
		s.apply().exits(0)
		equal(s, "IDs", []int{51, 51}, []int{s.Config.LoadBalancer.RouterID, s.routerID("cp-4")})

		s.edit("10.0.0.100", "10.0.0.101")
		s.saw(cluster.Plan(s.Context(), s.input())).exits(0, "--virtual-ip 10.0.0.101/24 --virtual-router-id 51")
	})
}

func TestStatusNamesAnotherGroupOfBalancerHosts(t *testing.T) {
	simulate(t, "external-etcd", func(s *site) {
		s.createWithID51()
		s.Machines["lb-2"].LoadBalancer.RouterIDTaken = true
		s.saw(cluster.Status(s.Context(), s.input())).exits(faults.CodeFailed, "router ID 51", "lb-2", "keepalived.routerID")
	})
}
