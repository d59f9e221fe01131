package execute

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/podcheck"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/health/check"
)

// baselineLimit is short, because nothing has just restarted.
const baselineLimit = 20 * time.Second

// beforeChanges finds out what is broken already, and marks the nodes that the run will have to check. Meanwhile it
// prepares new hosts. It returns the tasks that are left of the first stage.
func (x *executor) beforeChanges(ctx context.Context, first step.Stage) ([]step.Task, error) {
	final := x.plan.CheckStep()
	if final == nil || len(x.plan.Stages) == 1 {
		return first.Tasks, nil
	}
	beside, rest := x.besideBaseline(first)
	if err := x.checkBaseline(ctx, beside); err != nil {
		return rest, err
	}
	return rest, x.markUnchecked(ctx, final)
}

// besideBaseline splits off the tasks that prepare hosts which the check before the changes does not involve. There are
// none if that check can refuse the run.
func (x *executor) besideBaseline(s step.Stage) (beside, rest []step.Task) {
	if x.plan.Baseline == nil || !s.Prepares || x.plan.ChecksWaves() {
		return nil, s.Tasks
	}
	for _, t := range s.Tasks {
		if t.Has(step.InstallsSoftware) && !slices.Contains(x.plan.Baseline.Ready, t.Host) {
			beside = append(beside, t)
		} else {
			rest = append(rest, t)
		}
	}
	return beside, rest
}

func (x *executor) markUnchecked(ctx context.Context, final *step.Step) error {
	if err := x.persist(ctx, final.Host, func() error { return x.fleet.BeginChanges(ctx) }); err != nil {
		return err
	}
	var problems failure.List
	fleet.Each(x.fleet.Select(final.Ready), func(h *fleet.Host) {
		mark := func() error {
			return write(ctx, h, state.UncheckedFile, x.plan.UncheckedMark())
		}
		if h.Name == final.Host {
			problems.Add(h.Name, x.persist(ctx, h.Name, mark))
			return
		}
		if !slices.Contains(x.plan.BadWorkers, h.Name) { // a later run would take the mark for this one's harm
			_ = mark() // a host that fails here fails its own task, too
		}
	})
	return problems.Err()
}

// checkBaseline returns an error if the check cannot run although the plan relies on it to stop in time. It ends with
// the last of the tasks beside it.
func (x *executor) checkBaseline(ctx context.Context, beside []step.Task) error {
	s := x.plan.Baseline
	if s == nil {
		return nil
	}
	title := "check before the changes"
	if len(beside) > 0 {
		title = "prepare, and " + title
	}
	x.fleet.BeginStage(title, 1+step.Stage{Tasks: beside}.Steps())
	var preparing sync.WaitGroup
	defer preparing.Wait()
	preparing.Go(func() { _ = x.wave(ctx, beside...) }) // the caller sees the end of ctx
	err := x.fleet.Track(s.Host, s.Title(), func() error {
		return x.persist(ctx, s.Host, func() (err error) {
			x.baseline, err = podcheck.Run(ctx, x.fleet, x.fleet.Host(s.Host), podcheck.Options{Nodes: s.Ready, Limit: baselineLimit})
			return err
		})
	})
	if err != nil {
		if ctx.Err() != nil || !x.plan.ChecksWaves() {
			return context.Cause(ctx)
		}
		return cannotCheck("the check that pods work cannot run, so nothing has been changed", failure.AsFault(err))
	}
	for _, p := range x.baseline.Problems {
		x.fleet.Notify(fleet.Event{Kind: workflow.Warning, Host: s.Host, Reason: "before this run: " + p.What})
	}
	return nil
}

func cannotCheck(what string, why error) error {
	return faults.CodeFailed.Fault(what, why, "see what is wrong: hactl cluster check", "to go on without checks: --skip-check")
}

// checkWave keeps a change that breaks pods from reaching further nodes.
func (x *executor) checkWave(ctx context.Context, done step.Task, nodes []string) error {
	final := x.plan.CheckStep()
	if final == nil || len(nodes) == 0 {
		return nil
	}
	const unknown = "the check that pods work cannot run, so no further node is changed"
	r, err := x.check(ctx, final.Host, podcheck.Options{Nodes: nodes, SkipKubelets: done.MixesKubeletTrust})
	if err != nil {
		return cmp.Or(context.Cause(ctx), cannotCheck(unknown, failure.AsFault(err)))
	}
	for _, p := range r.Problems {
		if p.Code == check.CodeNotProbed {
			return cannotCheck(unknown, errors.New(p.Why))
		}
	}
	err = x.newProblems(r).Err("pods no longer work as they should, so no further node is changed")
	if err != nil {
		x.markSuspects(ctx, nodes)
	}
	return err
}

func (x *executor) check(ctx context.Context, host string, o podcheck.Options) (r *check.Result, err error) {
	o.Limit = settleTimeout
	err = x.persist(ctx, host, func() (err error) {
		r, err = podcheck.Run(ctx, x.fleet, x.fleet.Host(host), o)
		return err
	})
	return r, err
}

// checkAll is the step Check. What was broken before fails no step, but the run does not end as done.
func (x *executor) checkAll(ctx context.Context, s step.Step) error {
	nodes := slices.DeleteFunc(slices.Clone(s.Ready), func(node string) bool { return node != s.Host && x.misses.has(node) })
	r, err := x.check(ctx, s.Host, podcheck.Options{Nodes: nodes})
	if err != nil {
		return err
	}
	if r.NoPodNetwork {
		x.plan.LacksPodNetwork = true
		x.plan.Caveats = append(x.plan.Caveats, plan.NoPodNetwork)
		return nil
	}
	if err := x.newProblems(r).Err("the cluster does not work as it should"); err != nil {
		x.disproved.Store(true)
		return err
	}
	x.plan.Check = r
	failing := map[string]bool{}
	for _, p := range withoutTaints(r).Problems {
		if p.State == check.Broken {
			p.What = "broken since before this run: " + p.What
		} else if p.Code != check.CodeNotProbed {
			continue // a rule of the cluster, which the result names
		}
		x.plan.Broken = append(x.plan.Broken, p.Finding)
		for _, node := range append(p.Nodes, s.Host) {
			failing[node] = true
		}
	}
	x.markChecked(ctx, slices.DeleteFunc(nodes, func(node string) bool { return failing[node] }))
	return nil
}

func (x *executor) markChecked(ctx context.Context, nodes []string) {
	fleet.Each(x.fleet.Select(nodes), func(h *fleet.Host) {
		remove := []string{"rm", "-f", state.UncheckedFile}
		if slices.Contains(x.plan.Suspects, h.Name) {
			remove = append(remove, state.SuspectFile)
		}
		_, _ = h.Run(ctx, fleet.Call{Argv: remove}) // if it stays, the next run checks again
	})
	x.clearPassedSuspects(ctx, nodes)
}

// checkRollback runs the check after failed tasks have taken their change back. If it passes, no node keeps a mark
// of this run. Otherwise the next run checks again; this one has its error already.
func (x *executor) checkRollback(ctx context.Context, failed []step.Task) {
	final := x.plan.CheckStep()
	if final == nil || len(failed) == 0 || !failed[0].RollsBack || ctx.Err() != nil {
		return
	}
	r, err := podcheck.Run(ctx, x.fleet, x.fleet.Host(final.Host), podcheck.Options{Nodes: final.Ready, Limit: baselineLimit})
	if err != nil || r.NoPodNetwork || len(withoutTaints(r).Problems) > 0 {
		return
	}
	x.markChecked(ctx, final.Ready)
	for _, t := range failed {
		if slices.Contains(final.Ready, t.Host) {
			x.fleet.Notify(fleet.Event{Kind: workflow.Warning, Host: t.Host, Reason: "the change has failed, but pods still work"})
		}
	}
}

// withoutTaints accepts a cluster whose nodes are all tainted: its workers may be still to come, or
// reserved. The result keeps the warning.
func withoutTaints(r *check.Result) *check.Result {
	accepted := *r
	accepted.Problems = slices.DeleteFunc(slices.Clone(r.Problems), func(p check.Problem) bool {
		return p.Code == check.CodeAllTainted
	})
	return &accepted
}

// newProblems returns the part of a result that this run may have broken.
func (x *executor) newProblems(r *check.Result) *check.Result {
	return podcheck.Readdressed(withoutTaints(r.Since(x.baseline)), advice.Of(advice.AnyControlPlane))
}
