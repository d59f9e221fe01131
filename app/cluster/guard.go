package cluster

import (
	"github.com/hactl/hactl/app/cluster/observe"
	nodestatus "github.com/hactl/hactl/app/status"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

func reportOpenTunnels(status *health.Status, seen *observe.Examination) {
	nodes := map[string]nodeinfo.Guard{}
	for name, f := range seen.Hosts {
		if f != nil {
			nodes[name] = f.Guard
		}
	}
	status.Advice = status.Advice.And(nodestatus.OpenTunnels(nodes)...)
}

// routesOf returns routeToPodsFrom for the import of a cluster that no file has described.
func routesOf(facts *nodeinfo.Facts) (entries []string) {
	for _, source := range vxlanguard.Routes(facts.Guard.Routes).Sources() {
		entries = append(entries, source.String())
	}
	return entries
}
