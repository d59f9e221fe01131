package status

import (
	"context"

	"github.com/hactl/hactl/internal/vrrp"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/port/host"
)

// addGroupConflict names another VRRP group that has the ID of this node's.
func addGroupConflict(ctx context.Context, on host.Host, s *health.Status) {
	file, _ := on.ReadFile(ctx, vrrp.ConfigFile) // most nodes have none
	if id := vrrp.Configured(file).ID; id != 0 && vrrp.Complains(ctx, host.AsMachine(on), id, s.At) {
		s.Healthy = false
		c := vrrp.Complaint(s.Node, id, "loadBalancer.routerID")
		s.Findings = append(s.Findings, phases.Finding{What: c.What, Why: c.Why, Fix: []string{c.Fix}})
	}
}
