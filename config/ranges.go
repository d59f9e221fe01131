package config

import (
	"net/netip"
	"net/url"

	"github.com/hactl/hactl/config/ranges"
)

// Ranges returns the ranges for pods and Services.
func (c *Cluster) Ranges() ranges.Set {
	return ranges.Set{Pods: c.Networking.PodSubnets, Services: c.Networking.ServiceSubnets}
}

// Machines lists the addresses in the configuration that must be outside the cluster's ranges.
func (c *Init) Machines() (list []ranges.Use) {
	if a := c.Local.Address; a.IsValid() && !a.IsUnspecified() {
		list = append(list, ranges.Address(a, "this node"))
	}
	if a, err := netip.ParseAddr(c.Cluster.ControlPlaneEndpoint.Host); err == nil {
		list = append(list, ranges.Address(a, "the control-plane endpoint"))
	}
	if x := c.Cluster.Etcd.External; x != nil {
		for _, s := range x.Endpoints {
			if u, err := url.Parse(s); err == nil {
				if a, err := netip.ParseAddr(u.Hostname()); err == nil {
					list = append(list, ranges.Address(a, "an etcd endpoint"))
				}
			}
		}
	}
	return list
}

// nodeNetworkWarnings reports ranges that may make machines unreachable for pods.
func (v *validator) nodeNetworkWarnings(c *Init) {
	for _, conflict := range c.Cluster.Ranges().Compare(c.Machines()) {
		v.add(string(conflict.Field), conflict.Fix(), "%s contains %s", conflict.Range, conflict.Use.What)
	}
}

// virtualAddressOutsideRanges blames the range, because the virtual address has to be in the hosts' network.
func (v *validator) virtualAddressOutsideRanges(c *Init, a netip.Addr) {
	virtual := ranges.Address(a, "loadBalancer.virtualIP")
	for _, conflict := range c.Cluster.Ranges().Compare(append([]ranges.Use{virtual}, c.Machines()...)) {
		if conflict.Use == virtual {
			fix := conflict.Fix() + "; if the cluster exists, choose another virtual address"
			v.add(string(conflict.Field), fix, "%s contains the virtual address %s", conflict.Range, a)
		}
	}
}
