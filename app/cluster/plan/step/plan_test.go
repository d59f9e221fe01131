package step_test

import (
	"slices"
	"testing"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
)

func taskOf(role spec.Role, effects ...step.Declaration) step.Task {
	return step.Task{Role: role, Steps: []step.Step{step.Step{Action: step.Run}.Also(effects...)}}
}

func TestEffectWithoutASubjectIsOnTheHostOfItsStep(t *testing.T) {
	s := step.Step{Host: "cp-1"}.Also(step.RemovesNode, step.RemovesNode.Of("worker-1"), step.Restarts.Of("cp-2"))
	if got := s.Subjects(step.RemovesNode); !slices.Equal(got, []string{"cp-1", "worker-1"}) {
		t.Errorf("it removes %q", got)
	}
}

func TestPlanReliesOnChecksIfAChangeCanSpread(t *testing.T) {
	worker, plane := taskOf(spec.Worker, step.Restarts), taskOf(spec.ControlPlane, step.Restarts)
	canary, undoable := plane, worker
	canary.Canary, undoable.Undo = true, worker.Steps
	for _, c := range []struct {
		reason string
		pace   step.Pace
		tasks  []step.Task
		want   bool
	}{
		{"one worker after the other", step.Rolling, []step.Task{worker, worker}, true},
		{"a control plane tries it first", step.Rolling, []step.Task{canary, plane}, true},
		{"a failed check takes it back", step.Rolling, []step.Task{undoable}, true},
		{"the pod network changes", step.Serial, []step.Task{taskOf(spec.ControlPlane, step.AffectsNetwork)}, true},
		{"no node follows", step.Rolling, []step.Task{worker}, false},
		{"all get it at once", step.Parallel, []step.Task{worker, worker}, false},
		{"the nodes leave", step.Rolling, []step.Task{taskOf(spec.Worker, step.RemovesNode), taskOf(spec.Worker, step.RemovesNode)}, false},
	} {
		if got := (&step.Plan{Stages: []step.Stage{{Pace: c.pace, Tasks: c.tasks}}}).ChecksWaves(); got != c.want {
			t.Errorf("%s: got %t", c.reason, got)
		}
	}
}

func TestCheckStepIsFoundInAnyStage(t *testing.T) {
	change := step.Stage{Tasks: []step.Task{taskOf(spec.Worker, step.Restarts)}}
	check := step.Stage{Tasks: []step.Task{{Steps: []step.Step{{Host: "cp-2", Action: step.Check}}}}}
	if got := (&step.Plan{Stages: []step.Stage{change, check, change}}).CheckStep(); got == nil || got.Host != "cp-2" {
		t.Errorf("got %+v", got)
	}
	if got := (&step.Plan{Stages: []step.Stage{change}}).CheckStep(); got != nil {
		t.Errorf("without a check: %+v", got)
	}
}

func TestCaveatIsShownOnceBeforeTheRunAndOnceAfterIt(t *testing.T) {
	p := &step.Plan{}
	for range 2 {
		step.AddNote(p, "a note")
		step.AddCaveat(p, "a caveat")
	}
	if !slices.Equal(p.Notes, []string{"a note", "a caveat"}) || !slices.Equal(p.Caveats, []string{"a caveat"}) {
		t.Errorf("got %q before, and %q after", p.Notes, p.Caveats)
	}
}
