package observe

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/diagnosis"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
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

// Search is State, and also returns what Examine would have found. That is nil if Examine has to tell.
func Search(ctx context.Context, f *fleet.Fleet, s *spec.Spec, q Questions) (_ *view.State, _ *Examination, _ error) {
	found := &search{}
	found.asked = f.Now()
	found.Diagnosis = diagnosis.Diagnosis{Spec: s, Hosts: map[string]*nodeinfo.Facts{}, Answers: f.Answers}
	o := &observer{fleet: f, spec: s, asks: q, search: found}
	state, err := o.observe(ctx)
	if err != nil || found.partial || found.Status == nil {
		return state, nil, err
	}
	found.Nodes, found.LabelRecord = state.Cluster.Nodes, state.Cluster.LabelRecord
	if !q.Labels {
		found.readLabels(ctx, f, f.Host(state.Cluster.Via))
	}
	found.Report = found.Status
	return state, &found.Examination, nil
}

// Reuse completes the examination of a Search with ManualChanges, so that it can stand for Examine. It reports false if
// that is nil, or no longer current.
func (e *Examination) Reuse(ctx context.Context, f *fleet.Fleet) bool {
	if e == nil || !f.IsCurrent(e.asked) {
		return false
	}
	e.examineSplit(ctx, f)
	return true
}

// Glance returns the examination that a state amounts to if no control plane reaches the API. It asks nothing, so it
// lacks the damage that the hosts have not looked for.
func Glance(s *spec.Spec, state *view.State) *Examination {
	e := &Examination{Failures: map[string]error{}, Unavailable: plan.ErrNoAPI, Obstacle: plan.MembersOf(s, state).Finding()}
	e.Diagnosis = diagnosis.Diagnosis{Spec: s, Hosts: map[string]*nodeinfo.Facts{}}
	for name, h := range state.Hosts {
		e.Hosts[name] = &h.Facts
	}
	for name, why := range state.Silent {
		e.Failures[name] = errors.New(why)
	}
	return e
}

// searchHost returns the facts for the plan, or nil if they must be asked for.
func (o *observer) searchHost(ctx context.Context, h *fleet.Host) *nodeinfo.Facts {
	if o.search == nil || h.Absent {
		return nil
	}
	asked := time.Now()
	args := o.factsCommand(h)
	shared := slices.DeleteFunc(o.spec.SharedFiles(h.Host), func(file string) bool { return slices.Contains(args, file) })
	facts, err := askFacts(ctx, o.spec, h, slices.Concat(args, shared, []string{"--diagnose", string(plan.HostScope(h.Host))})...)
	if err == nil && facts.Busy != "" {
		o.wasBusy.Store(true)
	}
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
	plain.Files = maps.Clone(facts.Files)
	maps.DeleteFunc(plain.Files, func(file, _ string) bool { return slices.Contains(shared, file) })
	return &plain
}

// status returns the status for the plan. Damage would replace some of its findings.
func (o *observer) status(ctx context.Context, planes []*fleet.Host) (*health.Status, *fleet.Host, error) {
	status, via, err := o.statusOf(ctx, planes)
	if err != nil || o.search == nil {
		return status, via, err
	}
	o.search.Status, o.search.Objects, o.search.Examiner = status, status.Damage, via.Name
	if len(status.Damage) > 0 || status.Incomplete {
		return Status(ctx, planes)
	}
	return status, via, nil
}
