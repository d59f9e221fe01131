package execute

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// drains has what each node's workloads were like just before its drain.
type drains struct {
	// before changes only between waves.
	before map[string]nodeinfo.Drain
	// waiting keeps the waits of a wave within the sessions that sshd allows a connection.
	waiting chan struct{}
}

func newDrains() drains {
	return drains{before: map[string]nodeinfo.Drain{}, waiting: make(chan struct{}, 1)}
}

// drainInTurn runs the steps of a wave up to each task's drain, one task after the other, so that each
// drain sees the result of the previous one. It returns the remaining steps of those tasks that can be
// out of service together; the others are for a later wave.
func (x *executor) drainInTurn(ctx context.Context, wave []step.Task) (rest []step.Task) {
	for _, t := range wave {
		at := slices.IndexFunc(t.Steps, func(s step.Step) bool { return s.Action == step.Drain })
		if at < 0 {
			rest = append(rest, t)
			continue
		}
		if !x.steps(ctx, t, t.Steps[:at]) {
			break
		}
		if x.drains.mustWait(t.Host, rest) { // ending the wave here would make waves narrow in large clusters
			continue
		}
		if !x.steps(ctx, t, t.Steps[at:at+1]) {
			break
		}
		t.Steps = t.Steps[at+1:]
		rest = append(rest, t)
	}
	return rest
}

// mustWait reports whether the drain of a node could harm a workload while other nodes are out of service.
func (d *drains) mustWait(node string, out []step.Task) bool {
	own := d.before[node]
	for _, w := range own.Workloads {
		weakened := slices.ContainsFunc(out, func(t step.Task) bool {
			return slices.ContainsFunc(d.before[t.Host].Workloads, func(earlier nodeinfo.Workload) bool {
				return earlier.Title() == w.Title() && (earlier.Ready > w.Ready || w.Obstacle == nodeinfo.Stays)
			})
		})
		lacksNode := w.Obstacle == nodeinfo.NoRoom && w.Exposed()
		if len(out) > 0 && (weakened || lacksNode || own.Blocks(w)) {
			return true
		}
	}
	return slices.ContainsFunc(own.Daemons, func(w nodeinfo.Workload) bool { return d.isLast(w, out) })
}

// isLast reports whether all other ready pods of a DaemonSet are on nodes that go out of service.
func (d *drains) isLast(w nodeinfo.Workload, out []step.Task) bool {
	down := 0
	for _, t := range out {
		if slices.ContainsFunc(d.before[t.Host].Daemons, func(other nodeinfo.Workload) bool { return other.Title() == w.Title() }) {
			down++
		}
	}
	return down > 0 && w.Ready-down <= 1 && !w.Allows.Has(nodeinfo.MayGoDown)
}

// forecast is the step Forecast. If the drain is to be refused, it says so itself.
func (x *executor) forecast(ctx context.Context, s step.Step, node string) error {
	out, err := x.fleet.Host(s.Host).Query(ctx, fleet.Call{Argv: s.Command})
	if err != nil {
		return err
	}
	var forecast nodeinfo.DrainForecast
	if json.Unmarshal(out, &forecast) != nil || len(forecast.Nodes) != 1 {
		return errors.New("its result is not the forecast of one drain")
	}
	x.drains.before[node] = forecast.Nodes[0]
	return nil
}

// awaitWorkloads is the step AwaitWorkloads.
func (x *executor) awaitWorkloads(ctx context.Context, s step.Step, node string) (err error) {
	x.drains.waiting <- struct{}{}
	defer func() { <-x.drains.waiting }()
	s.Input, err = json.Marshal(nodeinfo.DrainForecast{Nodes: []nodeinfo.Drain{x.drains.before[node]}})
	if err != nil {
		return err
	}
	return x.persist(ctx, s.Host, func() error {
		_, err := x.command(ctx, s)
		return err
	})
}

// afterFailure puts a drained node back into service, unless a reboot has left it half done. Whether
// that works or not, the run ends with the error of the step.
func (x *executor) afterFailure(ctx context.Context, t step.Task, failed step.Step, err error) {
	refusals := []faults.Code{faults.CodeUsage, faults.CodePreflight, faults.CodeUnsafe}
	refused := slices.Contains(refusals, faults.Code(fleet.Exit(err).Status))
	if failed.Host != t.Host || failed.Has(step.Reads, step.Cordons, step.Resumes) || failed.Has(step.Reboots) && !refused {
		return
	}
	for _, s := range t.AfterFailure {
		_ = x.fleet.Track(s.Host, s.Title(), func() error { return x.step(ctx, t, s) })
	}
}
