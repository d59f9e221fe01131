package cluster

import (
	"context"
	"slices"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/phases/health"
)

// baseline is what status has found before the first step of a run.
type baseline struct {
	// subjects has the extent of each concern.
	subjects []subject
	// hadReadyNode shows that the cluster has had a pod network.
	hadReadyNode  bool
	wasIncomplete bool
}

// recall returns the baseline of a plan. It asks the hosts only if the plan's own questions were no search for damage.
// Without the API it never does: the answers would take long, and keep a recovery waiting.
func (in Input) recall(ctx context.Context, f *fleet.Fleet, state *view.State, seen *observe.Examination) baseline {
	switch {
	case state.Cluster == nil:
		seen = observe.Glance(in.Spec, state)
	case seen == nil:
		seen = observe.Examine(ctx, f, in.Spec)
	default:
		seen.Obstacle = plan.MembersOf(in.Spec, state).Finding() // which shows only after the search
	}
	return in.baselineOf(ctx, f, seen)
}

func (in Input) baselineOf(ctx context.Context, f *fleet.Fleet, seen *observe.Examination) (b baseline) {
	for _, c := range in.concernsOf(ctx, f, seen) {
		// An outage excuses nothing that it has hidden or caused, and latent damage not the harm that it does once it is loaded.
		isOfOutage := seen.Unavailable != nil && !c.showsWithoutAPI()
		if !isOfOutage && (c.damage == nil || !c.damage.Latent) {
			b.subjects = append(b.subjects, c.extent()...)
		}
	}
	if s := seen.Status; s != nil {
		b.hadReadyNode = slices.ContainsFunc(s.Nodes.Items, func(n health.Node) bool { return n.Ready })
		b.wasIncomplete = s.Incomplete
	}
	return b
}

// showsWithoutAPI reports whether a concern comes from the hosts' own answers.
func (c concern) showsWithoutAPI() bool {
	return c.damage != nil || c.is(hostSilent, hostStopped, hostNotSetUp, hostFailing, split.Symptom, plan.RecoverySymptom)
}

// older reports for each concern whether all of it was there before. An earlier concern accounts for one later one, so
// that a second of the same kind is new. One about several nodes, which names none, also accounts for that of a single node.
func (b baseline) older(concerns []concern) []bool {
	unused := map[subject]int{}
	for _, s := range b.subjects {
		unused[s]++
	}
	take := func(s subject) bool {
		unused[s]--
		return unused[s] >= 0
	}
	added := make([][]subject, len(concerns))
	for i, c := range concerns {
		added[i] = slices.DeleteFunc(c.extent(), take)
	}
	found := make([]bool, len(concerns))
	for i, c := range concerns {
		if c.damage == nil {
			added[i] = slices.DeleteFunc(added[i], func(s subject) bool { return take(subject{code: s.code, thing: s.thing}) })
		}
		found[i] = len(added[i]) == 0
	}
	return found
}
