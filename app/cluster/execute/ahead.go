package execute

import (
	"bytes"
	"context"
	"slices"
	"sync"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan/step"
)

// ahead is what hosts do for their join while the cluster is created.
type ahead struct {
	// prepared has a channel for each of them, which is closed when its preparation has ended.
	prepared map[string]chan struct{}
	running  sync.WaitGroup
	// pulling ends with the run.
	pulling   context.Context
	stopPulls context.CancelFunc
}

func (a *ahead) begin(ctx context.Context) { a.pulling, a.stopPulls = context.WithCancel(ctx) }

// prepareNew runs the first stage of a new cluster. It returns when the hosts are prepared that are
// needed before the joins, and the others have passed their gates.
func (x *executor) prepareNew(ctx context.Context, s step.Stage, later []step.Stage) error {
	x.fleet.BeginStage(s.Name, s.Steps())
	var needed, joining []step.Task
	var gates sync.WaitGroup
	prepared := map[string]chan struct{}{}
	for _, t := range s.Tasks {
		if nextAction(later, t.Host) != step.Join {
			needed = append(needed, t)
			continue
		}
		joining, prepared[t.Host] = append(joining, t), make(chan struct{})
		if gateOf(t) >= 0 {
			gates.Add(1)
		}
	}
	x.ahead.prepared = prepared
	// Hosts with a gate come first, so that no download of another host delays them.
	slices.SortStableFunc(joining, func(a, b step.Task) int { return gateOf(b) - gateOf(a) })
	x.ahead.running.Go(func() {
		fleet.Each(joining, func(t step.Task) {
			defer close(prepared[t.Host])
			rest := gateOf(t) + 1
			passed := x.steps(ctx, t, t.Steps[:rest])
			if rest > 0 {
				gates.Done()
			}
			if passed {
				x.steps(ctx, t, t.Steps[rest:])
			}
		})
	})
	fleet.Each(needed, func(t step.Task) { x.task(ctx, t) })
	gates.Wait()
	return context.Cause(ctx)
}

// gateOf returns the index of a task's gate, -1 if it has none.
func gateOf(t step.Task) int {
	return slices.IndexFunc(t.Steps, func(s step.Step) bool { return s.Gate })
}

// nextAction returns that of the first step that involves a host, "" if none does.
func nextAction(stages []step.Stage, host string) step.Action {
	for _, stage := range stages {
		for _, t := range stage.Tasks {
			i := slices.IndexFunc(t.Steps, func(s step.Step) bool { return t.Host == host || s.Host == host || s.SourceHost == host })
			if i >= 0 {
				return t.Steps[i].Action
			}
		}
	}
	return ""
}

// pull is the step Pull. The host's join pulls what is missing, and reports errors.
func (x *executor) pull(s step.Step) {
	if x.halted.Load() {
		return
	}
	x.ahead.running.Go(func() {
		_, _ = x.fleet.Host(s.Host).Run(x.ahead.pulling, fleet.Call{Argv: s.Command, Stdin: bytes.NewReader(s.Input)})
	})
}

// caughtUp waits for a host's preparation, and reports whether its next task may begin.
func (x *executor) caughtUp(host string) bool {
	prepared := x.ahead.prepared[host]
	if prepared == nil {
		return true
	}
	<-prepared
	return !x.failures.Has(host)
}

func (a *ahead) finish() {
	a.stopPulls()
	a.running.Wait()
}
