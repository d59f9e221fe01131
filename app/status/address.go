package status

import (
	"context"
	"slices"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/node/readdress"
)

// reportAddress puts a lost address first, because it causes the other findings.
func (x *session) reportAddress(ctx context.Context, s *health.Status) {
	if f, found := addressProblem(ctx, x.m, s, x.ownServer); found {
		s.Findings = slices.Insert(s.Findings, 0, f)
	}
}

// addressProblem returns a finding if this control plane has lost its address, or its repair was
// interrupted. Server is the URL of its API server.
func addressProblem(ctx context.Context, m *app.Machine, s *health.Status, server string) (_ faults.Finding, found bool) {
	if c, _ := readdress.Unfinished(ctx, m.Host); c.New.IsValid() {
		resume := faults.Here.Run("continue it", "hactl node set-address "+c.New.String())
		return faults.Finding{Code: faults.MoveUnfinished, What: "a change of address is not finished"}.With(resume), true
	}
	err := lostAddress(ctx, m, s, server)
	if err == nil {
		return faults.Finding{}, false
	}
	f := finding(err)
	f.Code, f.Node = faults.AddressLost, s.Node
	return f, true
}

func lostAddress(ctx context.Context, m *app.Machine, s *health.Status, server string) error {
	if err := m.CheckAddress(ctx); err != nil {
		return err
	}
	// An advertised address may be that of a NAT, so it counts only if nothing answers there.
	for _, one := range s.APIServers.Items {
		if one.URL == server && (one.State == health.Timeout || one.State == health.Unreachable) {
			return m.CheckOwnURL(server, "which its API server advertises")
		}
	}
	return nil
}
