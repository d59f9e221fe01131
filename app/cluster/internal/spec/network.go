package spec

import (
	"fmt"
	"net/netip"

	"github.com/hactl/hactl/config"
)

// checkSubnets finds subnets that contain the address of a host, or the endpoint. Such a file can
// create no cluster, but must still manage one that runs, so these are not errors of Load.
func (l *loader) checkSubnets() {
	type owner struct {
		name    string
		address netip.Addr
	}
	var owners []owner
	for _, h := range l.Present(ControlPlane, Worker, Etcd, LoadBalancer) {
		owners = append(owners, owner{h.Name, h.Address})
	}
	if address, err := netip.ParseAddr(l.Cluster.ControlPlaneEndpoint.Host); err == nil {
		owners = append(owners, owner{"the endpoint", address})
	}
	overlaps := func(field, effect string, subnets []netip.Prefix) (list []config.Problem) {
		for _, subnet := range subnets {
			for _, o := range owners {
				if subnet.Contains(o.address) {
					list = append(list, config.Problem{
						Path: "networking." + field, Fix: "set " + field + " to a range that no host uses",
						What: fmt.Sprintf("%s overlaps the hosts' network: it contains %s, the address of %s, so %s", subnet, o.address, o.name, effect),
					})
					break
				}
			}
		}
		l.Documents.Locate(list)
		return list
	}
	l.Unbuildable = overlaps("podSubnet", "the routes to pods would cut hosts off", l.Cluster.Networking.PodSubnets)
	for _, p := range overlaps("serviceSubnet", "a Service may get that address", l.Cluster.Networking.ServiceSubnets) {
		l.Warnings = append(l.Warnings, p.String())
		l.Documents.Warnings = l.Warnings
	}
}
