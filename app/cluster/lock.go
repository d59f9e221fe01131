package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// holding returns the result of work that it does with the lock; see fleet.Lock.Hold.
func holding[R any](ctx context.Context, lock *fleet.Lock, work func(context.Context) (*R, error)) (r *R, err error) {
	err = lock.Hold(ctx, func(ctx context.Context) (err error) {
		r, err = work(ctx)
		return err
	})
	if errors.Is(err, fleet.ErrOvertaken) {
		return nil, err
	}
	return r, err
}

// newLock returns a lock that needs most of the control planes that are not lost.
func (in Input) newLock(f *fleet.Fleet, op operation) *fleet.Lock {
	var staying int
	planes := in.Spec.Present(spec.ControlPlane)
	for _, h := range planes {
		if !slices.Contains(in.Lost, h.Name) {
			staying++
		}
	}
	needed := staying/2 + 1
	if in.Spec.Stacked() {
		needed = cmp.Or(staying, len(planes))/2 + 1
	}
	if op.minority {
		needed = 0
	}
	return f.NewLock(operator(), needed, in.adviseOnSilentPlanes(f))
}

// reliedOn returns the control planes that must confirm a plan after a gap. Any other run knows of those that are in the
// cluster already, so new ones count only if there are no others. Those that leave may be switched off at any time.
func (in Input) reliedOn(state *view.State) []string {
	var staying, leaving, coming []string
	for _, h := range in.Spec.Hosts {
		facts := state.Hosts[h.Name]
		switch {
		case h.Role != spec.ControlPlane || facts == nil || slices.Contains(in.Lost, h.Name) && facts.Role != nodeinfo.None:
		case facts.Role == nodeinfo.None:
			coming = append(coming, h.Name)
		case h.Absent:
			leaving = append(leaving, h.Name)
		default:
			staying = append(staying, h.Name)
		}
	}
	for _, planes := range [][]string{staying, leaving} {
		if len(planes) > 0 {
			return planes
		}
	}
	return coming
}

// operator names this run for other operators.
func operator() string {
	return fmt.Sprintf("%s (run %.6s)", Operator(), rand.Text())
}
