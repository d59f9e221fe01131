package status

import (
	"context"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/vrrp"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/port/host"
)

// startGroupCheck looks for another VRRP group with the ID of this node's, beside the other checks. The
// returned function waits for the result, and adds it.
func startGroupCheck(ctx context.Context, m *app.Machine) func(*health.Status) {
	hasRival := make(chan bool, 1)
	go func() { hasRival <- vrrp.HasRival(ctx, host.AsMachine(m.Host), m.Addresses, m.Now()) }()
	return func(s *health.Status) {
		if !<-hasRival {
			return
		}
		file, _ := m.Host.ReadFile(context.WithoutCancel(ctx), vrrp.ConfigFile) // the check has read it, too
		c := vrrp.Complaint(s.Node, vrrp.Configured(file).ID, "loadBalancer.routerID")
		s.Healthy = false
		s.Findings = append(s.Findings, phases.Finding{What: c.What, Why: c.Why, Fix: []string{c.Fix}})
	}
}
