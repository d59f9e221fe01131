package cluster

import (
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/fleet"
	"github.com/hactl/hactl/app/cluster/internal/observe"
	"github.com/hactl/hactl/app/cluster/internal/plan"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/wait"
	"github.com/hactl/hactl/phases/shared/report"
)

// remember lets the hosts of a working cluster record their files. A host that cannot fails no run.
// Seen tells which have already; it may be nil.
func remember(ctx context.Context, f *fleet.Fleet, seen *plan.Diagnosis) {
	ctx, cancel := context.WithTimeout(ctx, wait.Outage)
	defer cancel()
	present := slices.DeleteFunc(slices.Clone(f.Hosts), func(h *fleet.Host) bool {
		return h.Absent || seen != nil && seen.Hosts[h.Name].Recorded
	})
	fleet.Each(present, func(h *fleet.Host) { _, _ = fleet.Ask[struct{}](ctx, h, "node", "remember") })
}

// mostChangedLines limits those of one host.
const mostChangedLines = 10

// suspects returns notes for a cluster in trouble: what preflight would refuse, and the changed lines,
// unless a damage has them as evidence.
func suspects(seen *observe.Examination, damage []nodeinfo.Damage) (notes []string) {
	for _, h := range seen.Spec.Hosts {
		facts := seen.Hosts[h.Name]
		if facts == nil || len(notes) == report.Most {
			continue
		}
		var lines []string
		all := slices.Concat(facts.Unfit, facts.Changes)
		for _, line := range all[:min(len(all), mostChangedLines)] {
			line = phases.Foreign(line)
			shown := slices.ContainsFunc(damage, func(d nodeinfo.Damage) bool { return d.Node == h.Name && slices.Contains(d.Evidence, line) })
			if !shown {
				lines = append(lines, line)
			}
		}
		if len(lines) > 0 {
			notes = append(notes, h.Name+": "+strings.Join(lines, "\n"))
		}
	}
	return notes
}
