package prepare

import (
	"slices"
	"testing"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/machine/firewall"
)

func TestOnlyBalancersOpenPreviousPorts(t *testing.T) {
	c := &config.Cluster{ControlPlaneEndpoint: config.HostPort{Host: "10.0.0.100", Port: 16443}}
	c.LoadBalancer = &config.LoadBalancer{}
	c.LoadBalancer.VirtualIP, _, _ = config.ParseVirtualIP("10.0.0.100")
	c.PreviousPorts = "8443"
	for role, want := range map[Role]bool{ControlPlane: true, LoadBalancer: true, Worker: false} {
		openings := (&Task{Role: role, Cluster: c}).openings(t.Context())
		if got := slices.Contains(openings, firewall.TCP(8443)); got != want {
			t.Errorf("%s opens %v", role, openings)
		}
	}
}
