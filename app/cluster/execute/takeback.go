package execute

import (
	"context"
	"errors"
	"slices"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/podcheck"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
)

// takeBack returns the hosts to the previous configuration if the new one has been disproved, and adds the
// outcome to the run's error. After any other failure, the same command continues.
func (x *executor) takeBack(ctx context.Context, failed error) error {
	if failed == nil || !x.disproved.Load() || len(x.arrived) == 0 || ctx.Err() != nil {
		return failed
	}
	x.fleet.BeginStage("roll back", len(x.arrived))
	var hosts []string
	for _, t := range x.arrived {
		for _, s := range t.TakeBack {
			err := x.fleet.Track(s.Host, s.Title(), func() error { return x.step(ctx, t, s) })
			if err != nil {
				return faults.CodeFailed.Fault("the new configuration does not work, and its rollback has stopped on "+t.Host,
					errors.Join(failed, err), "apply the previous file")
			}
		}
		hosts = append(hosts, t.Host)
	}
	return faults.CodeFailed.Fault("the new configuration does not work; rolled back: "+report.Names(hosts, report.Most),
		failed, "correct the file, or take the edit back, and apply it")
}

// markSuspects keeps a repeated run from taking what this one has broken for old trouble.
func (x *executor) markSuspects(ctx context.Context, nodes []string) {
	x.disproved.Store(true)
	fleet.Each(x.fleet.Select(nodes), func(h *fleet.Host) {
		_ = write(ctx, h, state.SuspectFile, []byte("Pods did not work after the last change of this node.\n")) // the run fails anyway
	})
}

// clearSuspects checks the nodes at which an earlier run has stopped, before a task disrupts another one.
func (x *executor) clearSuspects(ctx context.Context, next step.Task) error {
	final, suspects := x.plan.CheckStep(), x.plan.Suspects
	spreads := (next.Canary || next.Has(step.EvictsPods)) && !next.Has(step.RemovesNode) && !slices.Contains(suspects, next.Host)
	if final == nil || len(suspects) == 0 || x.cleared || !spreads {
		return nil
	}
	r, err := x.check(ctx, final.Host, podcheck.Options{Nodes: suspects})
	if err != nil {
		return err
	}
	err = podcheck.Readdressed(withoutTaints(r), advice.Of(advice.AnyControlPlane)).Err(
		"pods have not worked since the last change of " + report.Names(suspects, report.Most) + ", so no further node is changed")
	if err != nil {
		return failure.AsFault(err).With(faults.Say("to go on without checks: --skip-check"))
	}
	x.cleared = true
	return nil
}
