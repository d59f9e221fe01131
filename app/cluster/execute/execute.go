// Package execute runs a plan: exactly its steps, at the pace of each stage. It rolls back only
// what the plan says how to; otherwise a node does that for itself.
package execute

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/health/check"
)

type executor struct {
	fleet *fleet.Fleet
	spec  *spec.Spec
	plan  *step.Plan

	invitation spec.Invitation
	// invites counts the attempts to create its token.
	invites  int
	failures failure.List
	// spared are the workers and load balancers without which a rescue goes on.
	spared failure.List
	// pace is the pace of the stage that runs.
	pace step.Pace
	// refused means that a rehearsal has found the run impossible.
	refused atomic.Bool
	// harmed are the nodes that have not come back from a change which can be undone.
	harmed failure.List
	// verdict is the failure of a trial or a check.
	verdict error
	// halted means that something other than a new worker has failed.
	halted atomic.Bool
	// abandoned means that an optional step has failed in a way that keeps the stage from further hosts.
	abandoned atomic.Bool
	// disproved means that the change itself has failed: in a node's trial, or in the check after it.
	disproved atomic.Bool
	// arrived are the tasks with TakeBack that have run.
	arrived []step.Task
	// later are the stages after the one that runs.
	later []step.Stage
	// stoppedAtWorker means that a wave of workers has failed.
	stoppedAtWorker bool
	// cleared means that the plan's suspects have passed a check.
	cleared bool
	// baseline is the check before the changes, nil if there was none.
	baseline *check.Result
	// latest is the status with which the last wait has ended, or nil.
	latest atomic.Pointer[sighting]
	drains drains
	// lending keeps parallel tasks within the ten sessions that sshd allows a connection.
	lending  sync.Mutex
	ahead    ahead
	troubles troubles
	misses   misses
	census   census
	// untouched has the current wave's workers that have had nothing to change.
	untouched untouched
	// newNodes are those that the step Register has found, and isPlane says which Nodes have the role of a control plane.
	newNodes []string
	isPlane  map[string]bool
}

// Run needs a fleet that holds the lock, and returns the errors of all hosts together.
// After a failure, or when ctx ends, the steps that are running finish, and only what the plan allows for begins.
func Run(ctx context.Context, f *fleet.Fleet, s *spec.Spec, p *step.Plan) error {
	x := &executor{fleet: f, spec: s, plan: p, drains: newDrains()}
	x.ahead.begin(ctx)
	var stopped error // by a cause that is not a task's
	for i, stage := range p.Stages {
		x.later, x.pace = p.Stages[i+1:], stage.Pace
		isUnharmed := x.failures.Err() == nil // by the earlier stages
		if i == p.Preliminary && stopped == nil && isUnharmed && !x.halted.Load() {
			stage.Tasks, stopped = x.beforeChanges(ctx, stage)
		}
		hasSucceeded := stopped == nil && ctx.Err() == nil && !x.halted.Load() && x.failures.Err() == nil
		if hasSucceeded && stage.WayOn != nil {
			step.FixesOf(p).WayOn = stage.WayOn
		}
		preparesNewCluster := i == p.Preliminary && p.Target == nil && !p.Rescues && stage.Pace == step.Parallel
		switch {
		case len(stage.Tasks) == 0:
		case stage.OnFailure == step.CleanUp:
			x.cleanUp(context.WithoutCancel(ctx), stage)
		case stopped != nil || ctx.Err() != nil || x.halted.Load():
		case x.troubles.blocks(stage):
		case isUnharmed && preparesNewCluster:
			stopped = x.prepareNew(ctx, stage, p.Stages[i+1:])
		case isUnharmed:
			stopped = x.stage(ctx, stage)
		case stage.OnFailure == step.SpareWorkers:
			stage.Tasks = slices.DeleteFunc(slices.Clone(stage.Tasks), func(t step.Task) bool { return x.failures.Has(t.Host) })
			stopped = x.stage(ctx, stage)
		default:
			x.halted.Store(true) // later stages may depend on this one
		}
	}
	x.ahead.finish()
	if x.refused.Load() {
		return Refusal{x.failures.Err()}
	}
	failed := x.withWayPast(cmp.Or(x.failures.Err(), context.Cause(ctx), x.verdict, stopped))
	return x.withMisses(x.withSpared(ctx, x.troubles.with(x.takeBack(ctx, failed))))
}

// Refusal is the error of a run that a rehearsal has ended. The same command would get no further.
type Refusal struct{ error }

func (r Refusal) Unwrap() error { return r.error }

// spares reports whether the run goes on after a task has failed. Workers take turns where the change itself
// may harm them, so there it must not reach further ones.
func (x *executor) spares(t step.Task) bool {
	if !x.plan.Rescues { // only a rescue ends all tasks of a stage before x.pace changes
		return false
	}
	takesTurns := t.Role == spec.Worker && x.pace != step.Parallel
	return t.Role.Untrusted() && !takesTurns
}

// withSpared adds the failures of the spared hosts to the error of a run, which may be nil.
func (x *executor) withSpared(ctx context.Context, err error) error {
	spared := x.spared.Err()
	if spared == nil || ctx.Err() != nil {
		return cmp.Or(err, spared)
	}
	fault, others := failure.AsFault(spared), errors.New("the steps of all other hosts have run")
	if err != nil {
		fault, others = failure.AsFault(err), fmt.Errorf("also %w", spared)
	}
	fault.Why = errors.Join(fault.Why, others)
	return fault
}

func (x *executor) stage(ctx context.Context, s step.Stage) error {
	if !s.Checks() && len(s.Tasks[0].TakeBack) == 0 { // what follows a change may build on it
		x.arrived = nil
	}
	if s.Addon != "" {
		return x.addon(ctx, s)
	}
	if s.Pace == plan.Staged {
		return x.staged(ctx, s)
	}
	s.Tasks = x.due(s.Tasks)
	if len(s.Tasks) == 0 || s.Via != "" && !x.endpointWorks(ctx, s) {
		return context.Cause(ctx)
	}
	x.fleet.BeginStage(s.Name, s.Steps())
	x.abandoned.Store(false)
	switch s.Pace {
	case step.Parallel:
		return x.wave(ctx, s.Tasks...)
	case step.Rolling:
		return x.roll(ctx, s.Tasks)
	}
	hasFailed := func(t step.Task) bool { return x.failures.Has(t.Host) }
	for wave := range slices.Chunk(s.Tasks, max(s.Width, 1)) {
		if err := x.wave(ctx, wave...); err != nil || x.halted.Load() || s.OnFailure == step.Stop && slices.ContainsFunc(wave, hasFailed) {
			return err
		}
		x.arrived = append(x.arrived, slices.DeleteFunc(slices.Clone(wave), func(t step.Task) bool { return len(t.TakeBack) == 0 })...)
		if x.abandoned.Load() {
			break
		}
	}
	return nil
}

// cleanUp runs a stage that follows failures too, unless it would only delete a token that was never created.
func (x *executor) cleanUp(ctx context.Context, s step.Stage) {
	s.Tasks = slices.DeleteFunc(x.due(s.Tasks), func(t step.Task) bool {
		return x.invitation.Token == "" && slices.ContainsFunc(t.Steps, func(s step.Step) bool { return s.Action == step.Revoke })
	})
	if len(s.Tasks) > 0 && !x.fleet.IsOvertaken() {
		x.fleet.BeginStage(s.Name, s.Steps())
		fleet.Each(s.Tasks, func(t step.Task) { x.task(ctx, t) })
	}
}

// wave runs tasks in parallel.
func (x *executor) wave(ctx context.Context, tasks ...step.Task) error {
	fleet.Each(tasks, func(t step.Task) {
		isLeftOut := x.spared.Has(t.Host) && !slices.ContainsFunc(t.Steps, isAboutPods)
		if t.Mend != nil { // which needs nothing that earlier tasks have failed to do
			isLeftOut = x.misses.has(t.Host)
		}
		if x.caughtUp(t.Host) && !isLeftOut {
			x.task(ctx, t)
		}
	})
	return context.Cause(ctx)
}

func (x *executor) task(ctx context.Context, t step.Task) { x.steps(ctx, t, t.Steps) }

// steps runs some steps of a task, and reports whether all have succeeded.
func (x *executor) steps(ctx context.Context, t step.Task, steps []step.Step) bool {
	for _, s := range steps {
		if ctx.Err() != nil {
			return false
		}
		err := x.fleet.Track(s.Host, s.Title(), func() error { return x.step(ctx, t, s) })
		if err == nil || err == context.Cause(ctx) {
			continue
		}
		fault := failure.AsFault(err)
		if s.Action == step.Try || s.Action == step.Check { // these are about all hosts
			x.verdict = fault
			x.halted.Store(true)
			return false
		}
		if s.Optional {
			x.fleet.Notify(fleet.Event{Kind: workflow.Warning, Host: s.Host, Reason: "could not " + s.Title() + ": " + textfile.Foreign(fault.Error())})
			if s.EndsStage || fleet.Exit(err).Reason == nodeinfo.ReasonHarmful {
				x.abandoned.Store(true)
				return false
			}
			continue
		}
		x.afterFailure(ctx, t, s, err)
		fault.What = s.Title() + ": " + fault.What
		if s.Host != t.Host {
			fault.What = "on " + s.Host + ", " + fault.What
			fault.Fixes = advice.Of(s.Host).Fixes(fault.Fixes)
		}
		if len(t.Undo) > 0 && (s.Has(step.Resumes) || s.Action == step.AwaitWorkloads) {
			x.harmed.Add(t.Host, fault)
			return false
		}
		if t.Shortfall != nil {
			x.fallShort(t, fault)
			return false
		}
		if t.Mend != nil {
			x.miss(t.Host, fault, t.Mend)
			return false
		}
		if x.spares(t) {
			x.spared.Add(t.Host, fault)
			return false
		}
		if code := fault.Code(); s.Has(step.Rehearses) && (code == faults.CodeUnsafe || code == faults.CodeUsage) {
			x.refused.Store(true)
		}
		x.failures.Add(t.Host, fault)
		if t.Role != spec.Worker {
			x.halted.Store(true)
		}
		return false
	}
	return ctx.Err() == nil
}
