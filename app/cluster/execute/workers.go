package execute

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/diagnosis"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases/health"
)

// leaveOut is the way past a worker that stops a run.
const leaveOut = "to go on without a worker, leave it out of the file for this run"

// nextWorkers returns up to width tasks of one zone. Workers that are down already count against maxUnavailable,
// and their own tasks cost nothing more. Before a drain, so do those that are cordoned. The default limit spares
// the workers that were bad before the run.
func (x *executor) nextWorkers(s *health.Status, tasks []step.Task, width int) (wave []step.Task, err error) {
	broken := x.brokenByRun(s)
	if i := slices.IndexFunc(tasks, func(t step.Task) bool { return slices.Contains(broken, t.Host) }); i >= 0 {
		return tasks[i : i+1], nil // its task may take the harm back
	}
	ready := readiness(s)
	down, cordoned := map[string]bool{}, map[string]bool{}
	for _, n := range s.Nodes.Items {
		cordoned[n.Name] = n.Cordoned && tasks[0].Has(step.EvictsPods) && !x.plan.Regardless
	}
	for _, h := range x.spec.Hosts {
		isReady, listed := ready[h.Name]
		unavailable := !isReady || fleet.IsSilence(x.fleet.Silent[h.Name]) || cordoned[h.Name] && !h.Absent
		isSpared := !x.spec.HasMaxUnavailable && slices.Contains(x.plan.BadWorkers, h.Name)
		if h.Role == spec.Worker && listed && unavailable && !isSpared {
			down[h.Name] = true
		}
	}
	room := x.spec.MaxUnavailable - len(down)
	for _, t := range tasks {
		apart := len(wave) > 0 && (t.Alone || wave[0].Alone || t.Zone != wave[0].Zone)
		switch {
		case len(wave) == width, t.Role != spec.Worker, apart:
		case !ready[t.Host], cordoned[t.Host]:
			wave = append(wave, t)
		case room > 0:
			wave, room = append(wave, t), room-1
		}
	}
	if len(wave) == 0 && len(broken) > 0 { // the caller stops for these
		return tasks[:1], nil
	}
	if len(wave) == 0 {
		return nil, fmt.Errorf("maxUnavailable is %d, and these workers are down or cordoned: %s",
			x.spec.MaxUnavailable, report.Names(slices.Sorted(maps.Keys(down)), report.Most))
	}
	return wave, nil
}

// brokenByRun returns the workers of this run that have not been Ready since an earlier run changed them.
func (x *executor) brokenByRun(s *health.Status) (names []string) {
	for _, n := range s.Nodes.Items {
		isAsked := x.fleet.Host(n.Name) != nil || x.fleet.Silent[n.Name] != nil
		if n.Suspect && !n.Ready && isAsked && !n.ControlPlane() {
			names = append(names, n.Name)
		}
	}
	return names
}

// checkBroken keeps a change that has broken a worker from the next one. It takes the mark from those that are back.
func (x *executor) checkBroken(ctx context.Context, s *health.Status, next step.Task) error {
	var back []string
	for _, n := range s.Nodes.Items {
		if n.Suspect && n.Ready {
			back = append(back, n.Name)
		}
	}
	x.annotate(ctx, back, state.SuspectAnnotation+"-")
	broken := x.brokenByRun(s)
	mayHelp := x.plan.Rescues || next.Has(step.RemovesNode) || slices.Contains(broken, next.Host)
	if len(broken) == 0 || next.Role != spec.Worker || mayHelp {
		return nil
	}
	return faults.CodeFailed.Fault("no further worker is changed",
		errors.New(textfile.Foreign(report.Names(broken, report.Most))+" has not been Ready since a run changed it"),
		"see what is wrong: hactl cluster status", "take the change back, or repair the worker: "+diagnosis.RepairCommand, leaveOut)
}

// noteSuspects notes on their Nodes that workers have failed in their wave, because their hosts may no longer answer.
func (x *executor) noteSuspects(ctx context.Context, before *health.Status, wave []step.Task) {
	if len(wave) > 0 && wave[0].Role == spec.Worker && ctx.Err() == nil {
		x.stoppedAtWorker = true
		x.annotate(ctx, x.mustReturn(before, wave), state.SuspectAnnotation+"=true")
	}
}

// clearPassedSuspects takes the annotation of noteSuspects from nodes that have passed a check. Otherwise a later run would be
// blamed for their next failure.
func (x *executor) clearPassedSuspects(ctx context.Context, checked []string) {
	beganUnmarked := x.plan.Target == nil || x.plan.HasNoSuspectNode
	if beganUnmarked && !x.stoppedAtWorker {
		return
	}
	s, _, err := observe.Status(ctx, x.fleet.Select(x.plan.Observers))
	if err != nil { // the next wave of any run tries again
		return
	}
	var marked []string
	for _, n := range s.Nodes.Items {
		if n.Suspect && slices.Contains(checked, n.Name) {
			marked = append(marked, n.Name)
		}
	}
	x.annotate(ctx, marked, state.SuspectAnnotation+"-")
}

// withWayPast adds the way past a worker to the error of a run that has stopped there.
func (x *executor) withWayPast(err error) error {
	if fault, is := errors.AsType[*faults.Fault](err); is && x.stoppedAtWorker && !x.disproved.Load() {
		fault.Fixes = fault.Fixes.And(leaveOut)
	}
	return err
}

// annotate does what it can: the run has its own outcome.
func (x *executor) annotate(ctx context.Context, nodes []string, annotation string) {
	if len(nodes) == 0 {
		return
	}
	// A name that the API has accepted does not begin with a dash.
	args := slices.Concat([]string{"annotate", "--overwrite", "nodes"}, nodes, []string{annotation})
	for _, plane := range x.fleet.Select(x.plan.Observers) {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		_, err := plane.Run(ctx, fleet.Call{Argv: plan.Kubectl(x.spec, plane.Host, args...)})
		cancel()
		if err == nil {
			return
		}
	}
}

// sortWorkersByZone sorts each series of workers, so that waves of neighbors are as wide as they may be.
func sortWorkersByZone(tasks []step.Task) {
	for from := 0; from < len(tasks); from++ {
		to := from
		for to < len(tasks) && tasks[to].Role == spec.Worker {
			to++
		}
		slices.SortStableFunc(tasks[from:to], func(a, b step.Task) int { return strings.Compare(a.Zone, b.Zone) })
		from = to
	}
}
