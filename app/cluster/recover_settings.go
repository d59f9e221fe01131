package cluster

import (
	"context"
	"os"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/phases/health"
)

// withSettings reads the configuration in a local snapshot, as far as that works.
func withSettings(from Snapshot) Snapshot {
	f, err := os.Open(from.File)
	if err != nil {
		return from
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return from
	}
	return plan.WithSettings(from, f, info.Size())
}

// namingUndoneSettings returns a recovery whose result names the settings of the file that its snapshot has undone.
func (in Input) namingUndoneSettings(op operation) operation {
	var before *view.State
	describe := op.plan
	annotate := op.annotate
	op.plan = func(state *view.State) (*step.Plan, error) {
		before = state
		return describe(state)
	}
	op.annotate = func(ctx context.Context, f *fleet.Fleet, r *Result, status *health.Status) {
		annotate(ctx, f, r, status)
		if !step.Restores(&r.Plan) {
			return
		}
		for _, h := range f.Select(r.Observers) {
			if restored, err := observe.Config(ctx, h); err == nil {
				r.Notes = append(r.Notes, plan.UndoneSettings(in.Spec, before, restored)...)
				return
			}
		}
		r.Notes = append(r.Notes, "hactl could not read the restored settings; to see how the file differs: hactl cluster plan")
	}
	return op
}
