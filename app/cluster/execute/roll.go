package execute

import (
	"cmp"
	"context"
	"slices"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/health"
)

// roll runs tasks that disrupt their hosts: other roles one at a time, then one worker alone,
// then as many workers as maxUnavailable leaves room for.
func (x *executor) roll(ctx context.Context, tasks []step.Task) error {
	prover := x.proverOf(tasks)
	var putOff func() error // a check that an untouched wave has not needed, but the hosts before it may
	for width := 1; len(tasks) > 0 && !x.abandoned.Load(); {
		next := tasks[0]
		wave, before, err := x.nextWave(ctx, tasks, width)
		if err == nil {
			err = x.checkBroken(ctx, before, wave[0])
		}
		if err == nil {
			err = x.clearSuspects(ctx, next)
		}
		if err == nil && wave[0].Steps[0].Action == step.AwaitChecks {
			if !x.steps(ctx, wave[0], wave[0].Steps[:1]) {
				x.halted.Store(true)
				return context.Cause(ctx)
			}
			checked := wave[0]
			checked.Steps = checked.Steps[1:]
			wave, before, err = x.nextWave(ctx, []step.Task{checked}, 1) // the checks may have taken hours
		}
		if err != nil {
			return err
		}
		x.untouched.clear()
		wave = x.drainInTurn(ctx, wave)
		err = x.wave(ctx, wave...)
		for _, t := range wave {
			// A first node that fails has not changed the cluster's configuration.
			if len(t.TakeBack) > 0 && (len(x.arrived) > 0 || !x.failures.Has(t.Host)) {
				x.arrived = append(x.arrived, t)
			}
		}
		if harm := x.harmed.Err(); harm != nil && err == nil {
			return x.undo(ctx, slices.DeleteFunc(wave, func(t step.Task) bool { return x.failures.Has(t.Host) }), harm)
		}
		if err != nil || x.failures.Err() != nil {
			x.halted.Store(true)
			failed := slices.DeleteFunc(wave, func(t step.Task) bool { return !x.failures.Has(t.Host) })
			x.noteSuspects(ctx, before, failed)
			x.checkRollback(ctx, failed)
			return err
		}
		recovered := []condition{nodesReady(x.mustReturn(before, wave))}
		if next.Role == spec.Worker {
			width = x.spec.MaxUnavailable
		} else {
			recovered = append(recovered, controlPlaneWorks(""), endpointStillWorks(before))
		}
		if _, err := x.await(ctx, next.Host, recovered...); err != nil {
			x.noteSuspects(ctx, before, wave)
			return x.undo(ctx, wave, err)
		}
		tasks = slices.DeleteFunc(slices.Clone(tasks), func(t step.Task) bool {
			return slices.ContainsFunc(wave, func(done step.Task) bool { return done.Host == t.Host })
		})
		check := func() error { return x.checkWave(ctx, next, x.mustReturn(before, wave)) }
		switch {
		case !x.isCheckDue(next, prover, len(tasks) > 0):
		case x.untouched.hasAll(wave):
			putOff = check
		default:
			if err := check(); err != nil {
				return x.undo(ctx, wave, err)
			}
			putOff = nil
		}
	}
	if putOff == nil || len(x.later) > 0 && x.later[0].Checks() {
		return nil
	}
	return putOff()
}

// isCheckDue reports whether pods are checked after the wave of a task. That is of use only while a failure can still
// spare other hosts, or be taken back.
func (x *executor) isCheckDue(t step.Task, prover string, moreWaves bool) bool {
	canSave := moreWaves || len(t.Undo) > 0
	if t.Host == prover {
		nextStageRolls := len(x.later) > 0 && x.later[0].Pace == step.Rolling
		return canSave || nextStageRolls
	}
	return canSave && (t.Role == spec.Worker || t.Canary)
}

// nextWave waits until the cluster can spare the hosts of the next tasks, and returns these with its status.
func (x *executor) nextWave(ctx context.Context, tasks []step.Task, width int) (wave []step.Task, _ *health.Status, _ error) {
	next := tasks[0]
	wave, mayBegin := tasks[:1], controlPlaneWorks(next.Host)
	if next.Role == spec.Worker {
		mayBegin = func(s *health.Status) (err error) {
			wave, err = x.nextWorkers(s, tasks, width)
			return err
		}
	}
	status, err := x.await(ctx, next.Host, mayBegin)
	return wave, status, err
}

// proverOf returns the first node of a rolling change, after which pods are checked. There is none if they
// have not worked before: the change may mend that only once all control planes have it.
func (x *executor) proverOf(tasks []step.Task) string {
	first := slices.IndexFunc(tasks, func(t step.Task) bool { return t.Role.IsNode() })
	if first < 0 || x.baseline == nil || len(withoutTaints(x.baseline).Problems) > 0 || len(x.arrived) > 0 {
		return ""
	}
	return tasks[first].Host
}

// undo takes back a wave after which its nodes do not work, if its tasks say how.
func (x *executor) undo(ctx context.Context, wave []step.Task, failed error) error {
	if len(wave[0].Undo) == 0 || ctx.Err() != nil {
		return failed
	}
	var steps []step.Task
	var hosts []string
	for _, t := range wave {
		steps, hosts = append(steps, step.Task{Host: t.Host, Role: t.Role, Steps: t.Undo}), append(hosts, t.Host)
	}
	x.fleet.BeginStage("roll back", len(steps))
	if err := x.wave(ctx, steps...); err != nil || x.failures.Err() != nil {
		return cmp.Or(err, failed)
	}
	fault := failure.AsFault(failed)
	fault.What += "; rolled back: " + report.Names(hosts, report.Most)
	return fault
}

// mustReturn names the nodes of a wave that were Ready before it, and stay in the cluster.
func (x *executor) mustReturn(before *health.Status, wave []step.Task) (names []string) {
	ready := readiness(before)
	for _, t := range wave {
		if ready[t.Host] && !x.fleet.Host(t.Host).Absent {
			names = append(names, t.Host)
		}
	}
	return names
}
