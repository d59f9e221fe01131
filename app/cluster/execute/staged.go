package execute

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/shell"
)

// maxTurns is how often the cluster may name one host in a run. The longest rotation has three
// stages, in each of which a control plane acts and proves; the rest is for workers that join meanwhile.
const maxTurns = 10

// rotator runs a plan.Staged stage. The cluster's answers only choose among the plan's hosts: the
// commands are the plan's. Each node checks that the cluster can spare it.
type rotator struct {
	*executor
	step.Stage
	progress nodeinfo.Rotation // as a control plane last reported it
	turns    map[string]int
	key      []byte
}

func (x *executor) staged(ctx context.Context, s step.Stage) error {
	r := &rotator{executor: x, Stage: s, turns: map[string]int{}}
	begin := s.Tasks[0]
	begin.Steps = begin.Steps[:1]
	err := r.run(ctx, s.Name, []step.Task{begin})
	for err == nil && len(r.progress.Next) > 0 {
		var next []step.Task
		if next, err = r.next(); err == nil {
			err = r.run(ctx, s.Name+": "+textfile.Foreign(r.progress.Stage), next)
		}
	}
	return err
}

// next returns the control plane whose turn it is. If it is the turn of other hosts, it returns
// those, and then a control plane, since only that can say how to go on.
func (r *rotator) next() (list []step.Task, err error) {
	var unknown []string
	for _, name := range r.progress.Next {
		i := slices.IndexFunc(r.Tasks, func(t step.Task) bool { return t.Host == name })
		if i < 0 {
			unknown = append(unknown, name)
			continue
		}
		isPlane := r.Tasks[i].Role == spec.ControlPlane
		if isPlane && len(list)+len(unknown) > 0 {
			break
		}
		if r.turns[name]++; r.turns[name] > maxTurns {
			return nil, faults.CodeFailed.Fault("the change of keys makes no progress",
				fmt.Errorf("the cluster still waits for %s after %d runs", name, maxTurns), "see what is wrong: hactl cluster status")
		}
		if list = append(list, r.Tasks[i]); isPlane {
			return list, nil
		}
	}
	if len(list) == 0 {
		return nil, faults.CodeFailed.Fault("it is the turn of hosts that the file does not list",
			errors.New(textfile.Foreign(report.Names(unknown, report.Most))),
			"add them to the file, or "+advice.AfterLogin(shell.Quote(lastStep(r.Tasks[0]).Command...)))
	}
	return append(list, r.Tasks[0]), nil
}

func lastStep(t step.Task) step.Step { return t.Steps[len(t.Steps)-1] }

// run takes the hosts one at a time, except workers: one alone, then maxUnavailable at once.
func (r *rotator) run(ctx context.Context, title string, tasks []step.Task) error {
	r.fleet.BeginStage(title, len(tasks))
	sortWorkersByZone(tasks)
	for width := 1; len(tasks) > 0; {
		if err := context.Cause(ctx); err != nil {
			return err
		}
		n := 1
		if tasks[0].Role == spec.Worker {
			for n < min(width, len(tasks)) && tasks[n].Role == spec.Worker && tasks[n].Zone == tasks[0].Zone {
				n++
			}
			width = r.spec.MaxUnavailable
		}
		fleet.Each(tasks[:n], func(t step.Task) {
			title := lastStep(t).Title()
			err := r.fleet.Track(t.Host, title, func() error { return r.turn(ctx, t) })
			if err != nil && err != context.Cause(ctx) {
				fault := failure.AsFault(err)
				fault.What = title + ": " + fault.What
				r.failures.Add(t.Host, fault)
			}
		})
		if err := r.failures.Err(); err != nil {
			return err
		}
		tasks = tasks[n:]
	}
	return context.Cause(ctx)
}

func (r *rotator) turn(ctx context.Context, t step.Task) error {
	s := lastStep(t)
	if t.Role != spec.Worker && r.findKey(ctx) {
		s.Command, s.Input = append(slices.Clip(s.Command), "--key-file", "-"), r.key
	}
	var out []byte
	err := r.persistChange(ctx, s.Host, func() (err error) {
		out, err = r.command(context.WithoutCancel(ctx), s)
		return err
	})
	if err != nil || t.Role != spec.ControlPlane {
		return err
	}
	var result struct{ Rotation nodeinfo.Rotation }
	if err := json.Unmarshal(out, &result); err != nil || !result.Rotation.Finished && result.Rotation.Stage == "" {
		return errors.New("its result does not say where the change of keys stands")
	}
	r.progress = result.Rotation
	return nil
}

// findKey reports whether a control plane has the secret that opens the new keys. Only a host that
// lacks them needs it, and then says so. A new rotation never gets a secret that was left over.
func (r *rotator) findKey(ctx context.Context) bool {
	if r.KeyFile == "" || r.progress.Stage == "" && !r.Resumes {
		return false
	}
	for _, t := range r.Tasks {
		if t.Role != spec.ControlPlane || len(r.key) > 0 {
			continue
		}
		if key, err := r.fleet.Host(t.Host).Query(ctx, fleet.Call{Argv: []string{"cat", r.KeyFile}}); err == nil {
			r.key = key
		}
	}
	return len(r.key) > 0
}
