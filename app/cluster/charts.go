package cluster

import (
	"context"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/registry"
	"github.com/hactl/hactl/internal/faults"
)

// planWithCharts returns a plan with the archives that it installs, so that a missing one is found
// before any change, and a plan without charts needs no registry. In a running cluster, the plan does
// without such a chart.
func (in Input) planWithCharts(ctx context.Context, state *view.State, op operation) (*step.Plan, error) {
	fetch := registry.New(in.Spec).Chart
	if in.bundle != nil {
		fetch = in.bundle.Chart
	}
	p, err := op.plan(state)
	if err != nil {
		return nil, err
	}
	archives, unfetched := map[string][]byte{}, map[string]*faults.Fault{}
	for _, s := range chartSteps(p) {
		archives[s.Chart.Key()], err = fetch(ctx, s.Chart)
		if err != nil && (state.Cluster == nil || ctx.Err() != nil) {
			return nil, err
		} else if err != nil {
			unfetched[s.Chart.Key()] = failure.AsFault(err)
		}
	}
	if len(unfetched) > 0 {
		state.Cluster.Unfetched = unfetched
		if p, err = op.plan(state); err != nil {
			return nil, err
		}
	}
	for _, s := range chartSteps(p) {
		s.Input = archives[s.Chart.Key()]
	}
	return p, nil
}

// chartSteps returns the steps that write the archive of a chart.
func chartSteps(p *step.Plan) (steps []*step.Step) {
	for _, stage := range p.Stages {
		for _, t := range stage.Tasks {
			for i := range t.Steps {
				if t.Steps[i].Chart != nil {
					steps = append(steps, &t.Steps[i])
				}
			}
		}
	}
	return steps
}
