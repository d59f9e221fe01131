package status

import (
	"context"
	"slices"
	"sync"

	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

// diagnosis is the search for damage on this node and among the cluster's objects.
type diagnosis struct {
	*session
	found    []nodeinfo.Damage
	timedOut bool
}

// search ignores why the objects cannot be read, because that shows in the other findings.
func (d *diagnosis) search(ctx context.Context) {
	var own []nodeinfo.Damage
	var examining sync.WaitGroup
	if !d.in.OnlyObjects {
		examining.Go(func() { own = repair.Diagnose(ctx, d.app) })
	}
	objects, _ := repair.DiagnoseObjects(ctx, d.app)
	examining.Wait()
	d.found = slices.Concat(own, objects)
	d.timedOut = ctx.Err() != nil
}

func (d *diagnosis) reportLate(_ context.Context, s *health.Status) {
	if d.timedOut {
		s.Incomplete = true
		s.Advice = s.Advice.And("the search for damage has not ended in time; give it more: --timeout 15s")
	}
}

// explain puts the damage before the findings, so it comes after the last check that makes one.
func (d *diagnosis) explain(_ context.Context, s *health.Status) {
	s.Explain(d.found, "hactl node repair")
}
