package app

import (
	"errors"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// Options are those of a run of the list, in which only and skip select phases
// as users type them; nothing means the whole list. It returns a
// *faults.Fault for a phase that the list does not have.
func Options[S any](list []workflow.Phase[S], only, skip []string, notify func(workflow.Event), now func() time.Time) (workflow.Options, error) {
	only, err := workflow.Resolve(list, only)
	if err != nil {
		return workflow.Options{}, err
	}
	if skip, err = workflow.Resolve(list, skip); err != nil {
		return workflow.Options{}, err
	}
	if err := workflow.Skippable(list, skip); err != nil {
		return workflow.Options{}, err
	}
	return workflow.Options{Only: only, Skip: skip, Notify: Visible(list, notify), Now: now}, nil
}

// Command is what other processes see of a run: the use ("hactl init")
// and the phases that run alone.
func Command(use string, only []string) string {
	if len(only) == 0 {
		return use
	}
	return use + " phase " + strings.Join(only, " ")
}

// Visible leaves out the events of hidden phases, unless there is something to
// do about them.
func Visible[S any](list []workflow.Phase[S], notify func(workflow.Event)) func(workflow.Event) {
	hidden := map[string]bool{}
	workflow.Walk(list, func(path string, p *workflow.Phase[S]) { hidden[path] = p.Hidden })
	return func(e workflow.Event) {
		if !hidden[e.Phase] || e.Kind == workflow.Failed || e.Kind == workflow.Warning {
			notify(e)
		}
	}
}

// FailedUnless is the exit code of a result that is good or not.
func FailedUnless(good bool) faults.Code {
	if good {
		return 0
	}
	return faults.CodeFailed
}

// OnlyWarnings passes on only the warnings of a use case that is part of another one.
func OnlyWarnings(notify func(workflow.Event)) func(workflow.Event) {
	return func(e workflow.Event) {
		if e.Kind == workflow.Warning {
			notify(e)
		}
	}
}

// HideSubphases hides the sub-phases: in kubeadm's join, the phase is one.
func HideSubphases[S any](p workflow.Phase[S]) workflow.Phase[S] {
	for i := range p.Phases {
		p.Phases[i].Hidden = true
	}
	return p
}

// Hide hides a phase that kubeadm's join does not have.
func Hide[S any](p workflow.Phase[S]) workflow.Phase[S] {
	p.Hidden = true
	return HideSubphases(p)
}

// WithoutPhase is an error without the phase that it came from.
func WithoutPhase(err error) error {
	var inPhase *faults.PhaseError
	if errors.As(err, &inPhase) {
		return inPhase.Err
	}
	return err
}
