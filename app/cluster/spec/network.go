package spec

import (
	"fmt"
	"net/netip"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/ranges"
)

// checkSubnets finds subnets that contain the address of a host, or the endpoint. Such a file can
// create no cluster, but must still manage one that runs, so these are not errors of Load.
func (l *loader) checkSubnets() {
	var uses []ranges.Use
	for _, h := range l.Present(ControlPlane, Worker, Etcd, LoadBalancer) {
		uses = append(uses, ranges.Address(h.Address, h.Name))
	}
	if address, err := netip.ParseAddr(l.Cluster.ControlPlaneEndpoint.Host); err == nil {
		uses = append(uses, ranges.Address(address, "the endpoint"))
	}
	effects := map[ranges.Field]string{
		ranges.Pods:     "the routes to pods would cut hosts off",
		ranges.Services: "a Service may get that address",
	}
	for _, c := range l.Cluster.Ranges().Compare(uses) {
		what := fmt.Sprintf("%s overlaps the hosts' network: it contains %s, so %s", c.Range, c.Use.What, effects[c.Field])
		located := []config.Problem{{Path: string(c.Field), What: what, Fix: c.Fix()}}
		l.Documents.Locate(located)
		if c.Field == ranges.Pods {
			l.Unbuildable = append(l.Unbuildable, located...)
			continue
		}
		l.Warnings = append(l.Warnings, located[0].String())
		l.Documents.Warnings = l.Warnings
	}
}
