package status

import (
	"context"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/lb/vrrp"
	"github.com/hactl/hactl/phases/health"
)

// groupCheck looks for another VRRP group with the ID of this node's.
func (x *session) groupCheck() check {
	var hasRival bool
	return check{
		readMachine: func(ctx context.Context) {
			hasRival = vrrp.HasRival(ctx, x.m.Host, x.m.Addresses, x.m.Now())
		},
		report: func(ctx context.Context, s *health.Status) {
			if !hasRival {
				return
			}
			file, _ := x.m.Host.ReadFile(ctx, vrrp.ConfigFile) // HasRival has read it, too
			c := vrrp.Complaint(s.Node, vrrp.Configured(file).ID, "loadBalancer.routerID")
			s.Findings = append(s.Findings, faults.Finding{Code: faults.RouterIDClash, What: c.What, Why: c.Why, Fix: faults.Words(c.Fix)})
		},
	}
}
