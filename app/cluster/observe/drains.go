package observe

import (
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// nodesAtOnce keeps one answer within the limits of its size and its time.
const nodesAtOnce = 100

// Drains adds to a state what the drains of some nodes would do.
func Drains(ctx context.Context, f *fleet.Fleet, state *view.State, q step.Questions) error {
	via, drains := f.Host(state.Cluster.Via), map[string]nodeinfo.Drain{}
	state.Cluster.Drains = drains
	flags := append([]string{"--dry-run"}, q.Flags...)
	for part := range slices.Chunk(q.Leaving, nodesAtOnce) {
		flags = append(flags, "--leaving", strings.Join(part, ","))
	}
	for nodes := range slices.Chunk(q.Nodes, nodesAtOnce) {
		forecast, err := fleet.Ask[nodeinfo.DrainForecast](ctx, via, slices.Concat([]string{"node", "drain"}, nodes, flags)...)
		if err != nil && q.Needed {
			fault := failure.AsFault(err)
			fault.What = "cannot tell what the plan would do to applications: " + fault.What
			fault.Fixes = fault.Fixes.And("to go on regardless: --allow-disruption")
			return failure.On(via.Name, fault)
		}
		if err != nil {
			return context.Cause(ctx)
		}
		state.Cluster.Unmatched = forecast.Unmatched
		for _, d := range forecast.Nodes {
			drains[d.Node] = d
		}
	}
	return nil
}
