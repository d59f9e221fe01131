package execute

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/podcheck"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/health/check"
)

// troubles are the failures of charts and manifests. They stop only the stages that need them.
type troubles struct {
	faults []*faults.Fault
	// missing are the addons that have failed, or were left out for that.
	missing []step.Addon
	// leftOut names the stages that have not run.
	leftOut []string
}

// blocks reports whether a stage needs a missing addon, and then records it as left out.
func (t *troubles) blocks(s step.Stage) bool {
	if !slices.ContainsFunc(s.Needs, func(a step.Addon) bool { return slices.Contains(t.missing, a) }) {
		return false
	}
	t.missing = append(t.missing, s.Addon)
	if !slices.Contains(t.leftOut, s.Name) {
		t.leftOut = append(t.leftOut, s.Name)
	}
	return true
}

// with returns the error of a run. Other is what else has ended it, or nil.
func (t *troubles) with(other error) error {
	if len(t.faults) == 0 {
		return other
	}
	found := t.faults
	if other != nil {
		if _, isFault := errors.AsType[*faults.Fault](other); !isFault { // such as an interruption
			return other
		}
		found = append([]*faults.Fault{failure.AsFault(other)}, found...)
	}
	all := found[0]
	var lines []string
	if all.Why != nil {
		lines = []string{all.Why.Error()}
	}
	for _, f := range found[1:] {
		lines = append(lines, "also "+f.Error())
		all.With(f.Fixes...)
	}
	if len(t.leftOut) > 0 {
		lines = append(lines, "these stages need that, and have not run: "+report.Names(t.leftOut, report.Most))
	}
	if other == nil {
		all.Exit, lines = faults.CodeFailed, append(lines, "all other stages have run")
		all.Fixes = all.Fixes.And("to give this change up, apply the previous file")
	}
	all.Why = errors.New(strings.Join(lines, "\n"))
	return all
}

// addon runs the stage of a chart or a manifest, which has one task.
func (x *executor) addon(ctx context.Context, s step.Stage) error {
	x.fleet.BeginStage(s.Name, s.Steps())
	if len(s.Tasks) == 0 {
		return nil
	}
	t := s.Tasks[0]
	fault := x.addonSteps(ctx, t, t.Steps)
	if fault != nil && len(t.Undo) > 0 {
		x.fleet.BeginStage("roll back", len(t.Undo))
		if failed := x.addonSteps(ctx, t, t.Undo); failed != nil {
			fault.Why = errors.Join(fault.Why, fmt.Errorf("the rollback has failed too: %w", failed))
		} else if ctx.Err() == nil && !x.halted.Load() {
			fault.What += "; the release was rolled back"
		}
	}
	if fault != nil {
		fault.What = t.Host + ": " + fault.What
		x.troubles.faults, x.troubles.missing = append(x.troubles.faults, fault), append(x.troubles.missing, s.Addon)
	}
	return context.Cause(ctx)
}

// addonSteps returns the fault of the first step that fails. A host that stops answering is not the
// addon's trouble, and ends the run.
func (x *executor) addonSteps(ctx context.Context, t step.Task, steps []step.Step) *faults.Fault {
	for _, s := range steps {
		if ctx.Err() != nil {
			return nil
		}
		err := x.fleet.Track(s.Host, s.Title(), func() error { return x.addonStep(ctx, t, s) })
		if err == nil || err == context.Cause(ctx) {
			continue
		}
		fault := failure.AsFault(err)
		fault.What = strings.TrimSpace(s.Title()+" "+s.Source) + ": " + fault.What
		if fleet.IsSilence(err) || errors.Is(err, fleet.ErrHeld) {
			x.failures.Add(s.Host, fault)
			x.halted.Store(true)
			return nil
		}
		return fault
	}
	return nil
}

func (x *executor) addonStep(ctx context.Context, t step.Task, s step.Step) error {
	switch {
	case s.Action == step.CheckNetwork:
		return x.checkNetwork(ctx, s.Host)
	case s.Action == step.AwaitProvider:
		return x.awaitProvider(ctx, s)
	case s.Workload.Name != "":
		return x.awaitWorkload(ctx, t, s)
	case s.Patience == 0:
		return x.step(ctx, t, s)
	}
	return fleet.Retry(ctx, s.Patience, func() (again bool, _ error) {
		err := x.step(ctx, t, s)
		again = fleet.Exit(err).Status != 0
		if again {
			x.progress(s.Host, "trying again: "+fmt.Sprint(failure.AsFault(err).Why))
		}
		return again, err
	})
}

// checkNetwork returns a fault if a path that worked before the run no longer does. A policy is no
// excuse here, because the path passed that policy before.
func (x *executor) checkNetwork(ctx context.Context, host string) error {
	if x.baseline == nil {
		return nil
	}
	// The host of the check before the run may have left by now.
	nodes := slices.DeleteFunc(slices.Clone(x.plan.Baseline.Ready), func(name string) bool { return x.fleet.Host(name).Absent })
	if len(nodes) == 0 {
		nodes = []string{host}
	}
	r, err := x.check(ctx, host, podcheck.Options{Nodes: nodes})
	if err != nil {
		return err
	}
	worse := x.newProblems(r)
	for i, p := range worse.Problems {
		if p.Code != check.CodeNotProbed {
			worse.Problems[i].State = check.Broken
		}
	}
	return worse.Err("the pod network has got worse")
}

// awaitProvider waits until no Node is uninitialized. The step prints NAME=TAINT for each.
func (x *executor) awaitProvider(ctx context.Context, s step.Step) error {
	return fleet.Retry(ctx, s.Patience, func() (again bool, _ error) {
		out, err := x.fleet.Host(s.Host).Query(ctx, fleet.Call{Argv: s.Command})
		if err != nil {
			return true, err
		}
		var waiting []string
		for word := range strings.FieldsSeq(string(out)) {
			if node, taint, _ := strings.Cut(word, "="); taint != "" {
				waiting = append(waiting, node)
			}
		}
		if len(waiting) == 0 {
			return false, nil
		}
		why := "not initialized: " + textfile.Foreign(report.Names(waiting, report.Most))
		x.progress(s.Host, "waiting: "+why)
		return true, faults.CodeTimeout.Fault(fmt.Sprintf("timed out after %s", s.Patience), errors.New(why),
			"see the log of the provider's pod",
			"if the provider does not know the hosts' addresses, give the kubelets node-ip: 0.0.0.0 in kubeletExtraArgs")
	})
}
