package observe

import (
	"context"
	"sync"
	"time"

	"github.com/hactl/hactl/app/cluster/internal/fleet"
	"github.com/hactl/hactl/app/cluster/internal/plan"
	"github.com/hactl/hactl/app/cluster/internal/plan/diagnosis"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

// freshFacts is how long a search may take before its facts are too old to compare clocks.
const freshFacts = 3 * time.Second

// search is a search for damage within the questions of a plan. No plan depends on it: where it fails
// or changes an answer, the question is repeated without it.
type search struct {
	mu sync.Mutex
	Examination
	partial bool
}

// Search is State, and also returns the hosts' diagnosis if they have found no damage. That is nil if
// Examine has to tell.
func Search(ctx context.Context, f *fleet.Fleet, s *spec.Spec, depth Depth) (_ *view.State, intact *diagnosis.Diagnosis, _ error) {
	found := &search{}
	found.Diagnosis = diagnosis.Diagnosis{Spec: s, Hosts: map[string]*nodeinfo.Facts{}, Answers: f.Answers}
	o := &observer{fleet: f, spec: s, depth: depth, search: found}
	state, err := o.observe(ctx)
	if err != nil || found.partial || found.Status == nil {
		return state, nil, err
	}
	found.Nodes, found.LabelRecord = state.Cluster.Nodes, state.Cluster.LabelRecord
	if depth != Full {
		found.readLabels(ctx, f, f.Host(state.Cluster.Via))
	}
	if len(found.Damage()) > 0 {
		return state, nil, nil
	}
	return state, &found.Diagnosis, nil
}

// searchHost returns the facts for the plan, or nil if they must be asked for.
func (o *observer) searchHost(ctx context.Context, h *fleet.Host) *nodeinfo.Facts {
	if o.search == nil || h.Absent {
		return nil
	}
	asked := time.Now()
	facts, err := askFacts(ctx, o.spec, h, append(o.factsCommand(h), "--diagnose", string(plan.HostScope(h.Host)))...)
	o.search.mu.Lock()
	defer o.search.mu.Unlock()
	if err != nil || facts.Busy != "" {
		o.search.partial = true
		return nil
	}
	o.search.Hosts[h.Name] = facts
	if time.Since(asked) > freshFacts {
		return nil
	}
	plain := *facts
	plain.Damage, plain.Shared = nil, nil
	return &plain
}

// status returns the status for the plan. Damage would replace some of its findings.
func (o *observer) status(ctx context.Context, planes []*fleet.Host) (*health.Status, *fleet.Host, error) {
	if o.search == nil {
		return Status(ctx, planes)
	}
	status, via, err := firstStatus(ctx, planes, "status", "--skip-diff", "--diagnose-objects")
	if err != nil {
		return status, nil, err
	}
	o.search.Status, o.search.Objects, o.search.Examiner = status, status.Damage, via.Name
	if len(status.Damage) > 0 || status.Incomplete {
		return Status(ctx, planes)
	}
	return status, via, nil
}
