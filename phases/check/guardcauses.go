package check

import (
	"context"
	"fmt"

	"github.com/hactl/hactl/internal/vxlanguard"
	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/shared/nodefiles"
)

// guardCauses says that flannel's rule has dropped packets, which may be a node's. On the Internet, strangers
// send some too, so the cause is vague.
func (p *prober) guardCauses(ctx context.Context) (causes []Cause) {
	if !nodefiles.Any(ctx, p.Host, vxlanguard.RecordFile) {
		return nil
	}
	machine := host.AsMachine(p.Host)
	record := vxlanguard.ReadRecord(ctx, machine)
	for _, family := range vxlanguard.Families() {
		rules, _ := record.Rules(ctx, machine, family) // unread rules prove nothing
		if n := rules.Dropped(ctx, machine); n > 0 {
			what := fmt.Sprintf("its chain %s has dropped %d packets for flannel's tunnel from addresses that no node has, "+
				"as happens with NAT between nodes; see: hactl help install.md who-reaches-pods", vxlanguard.NodesChain, n)
			causes = append(causes, Cause{Node: p.Node, Breaks: podTraffic(), What: what, Vague: true})
		}
	}
	return causes
}
