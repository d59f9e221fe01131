package cli

import (
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/config"
)

// VirtualFlags configure the load balancers on the control planes. In a file,
// these are the fields of document HighAvailability.
type VirtualFlags struct {
	address string
	config.LoadBalancer
}

// Register adds the flags.
func (f *VirtualFlags) Register(s *pflag.FlagSet) {
	Describe(s, Vars{
		"virtual-ip": &f.address, "virtual-ip-interface": &f.Interface, "virtual-ip-unicast": &f.Unicast,
		"virtual-router-id": &f.RouterID,
	})
}

// Balancer returns nil if no flag is set.
func (f *VirtualFlags) Balancer(p *Parser) *config.LoadBalancer {
	if *f == (VirtualFlags{}) {
		return nil
	}
	if f.address != "" {
		var err error
		if f.VirtualIP, f.Bits, err = config.ParseVirtualIP(f.address); err != nil {
			p.Add("--virtual-ip", err.Error(), "")
		}
	}
	return &f.LoadBalancer
}
