package status

import (
	"context"
	"slices"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases/health"
)

// reportUnfinished names the operations that have not ended on this node, unless the status has its own words for
// them. It names none while a command runs.
func (x *session) reportUnfinished(ctx context.Context, s *health.Status) {
	var advice []faults.Action
	for _, p := range state.Unfinished(ctx, x.m.Host, "").Advised() {
		shown := p.Op == state.AddressChange || p.Op == state.CARotation && s.Rotation != nil
		if a := p.Action().Under(p.What()); (!shown || p.Unreadable != "") && !slices.Contains(advice, a) {
			advice = append(advice, a)
		}
	}
	if len(advice) > 0 && x.m.LockHolder(ctx) == "" {
		s.Advise(advice...)
	}
}
