package app

import (
	"context"

	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// Guard returns what this node's flannel says of its rules against strangers.
func (m *Machine) Guard(ctx context.Context) nodeinfo.Guard {
	record := vxlanguard.ReadRecord(ctx, m.Host)
	g := nodeinfo.Guard{Routes: string(record.Settings.Routes), SharesPort: record.Has(vxlanguard.NodesChain, vxlanguard.Shared)}
	for _, address := range record.Unheard {
		g.Unheard = append(g.Unheard, address.String())
	}
	return g
}
