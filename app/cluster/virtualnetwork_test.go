package cluster_test

import (
	"testing"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/internal/faults"
)

// maskAddresses gives the address of each machine a prefix length.
func (s *site) maskAddresses(length string) {
	s.input() // which makes the machines
	for _, m := range s.Machines {
		m.Networks = []string{m.Addresses[0] + length}
	}
}

func TestAVirtualAddressOutsideTheNetworkIsRefusedFirst(t *testing.T) {
	for _, example := range []string{"stacked", "external-etcd"} {
		simulate(t, example, func(s *site) {
			s.maskAddresses("/32")
			s.apply().exits(faults.CodePreflight, "10.0.0.100 is in none of the host's networks", "as in a cloud", "as controlPlaneEndpoint;").unchanged()
			s.maskAddresses("/30")
			s.in.SkipCheck = true
			s.apply().exits(faults.CodePreflight, "it has only 10.0.0.").unchanged()
			s.maskAddresses("/24")
			s.apply().exits(0)
		})
	}
}

func TestAVirtualAddressWithAnInterfaceMayBeRouted(t *testing.T) {
	simulate(t, "stacked", func(s *site) {
		s.maskAddresses("/30")
		s.edit("virtualIP: ", "interface: eth0, virtualIP: ")
		s.saw(cluster.Plan(s.Context(), s.input())).exits(0, "only if your network routes it there")
		s.apply().exits(0)
		s.apply().exits(0).unchanged()
	})
}
