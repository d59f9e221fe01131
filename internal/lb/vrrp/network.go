package vrrp

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Outside describes why a host with these addresses cannot share a virtual address with its neighbors.
// It returns nil if the address is in one of the host's networks, or if those are not known.
func Outside(virtual netip.Addr, own []netip.Prefix) *Conflict {
	var networks []string
	known := false
	for _, p := range own {
		if !p.Addr().IsGlobalUnicast() {
			continue
		}
		known = true
		switch {
		case p.IsSingleIP():
		case p.Contains(virtual):
			return nil
		case !slices.Contains(networks, p.Masked().String()):
			networks = append(networks, p.Masked().String())
		}
	}
	if !known {
		return nil
	}
	c := &Conflict{What: fmt.Sprintf("the virtual address %s is in none of the host's networks", virtual)}
	const balancer = "use a load balancer as controlPlaneEndpoint (--control-plane-endpoint); see: hactl help load-balancer.md"
	if len(networks) == 0 {
		c.Why = "the host has only single addresses, as in a cloud, where no address can move by VRRP"
		c.Fix = "leave out the virtual address, and " + balancer
		return c
	}
	c.Why = "it has only " + strings.Join(networks[:min(len(networks), mostNetworks)], ", ")
	if len(networks) > mostNetworks {
		c.Why += ", and others"
	}
	c.Fix = "choose an unused address in the network that the hosts share, or " + balancer
	return c
}

// mostNetworks is how many a message names.
const mostNetworks = 5

// Routed is the other fix for an address that is outside, on a control plane.
const Routed = "if your router forwards it to these hosts, name their interface: loadBalancer.interface (--virtual-ip-interface)"

// OnlyIfRouted is the warning for an address that is outside, and whose interface the user has named.
func (c *Conflict) OnlyIfRouted() string {
	return c.What + ", so other hosts reach it only if your network routes it there. If it does not, " + c.Fix
}
