package loadbalancer

import (
	"context"

	"github.com/hactl/hactl/internal/workflow"
)

// wholePhase is all of Phases as one, for a program on a control plane: it
// says "unchanged" where the program runs with its file, and else does what
// is missing. A replacement that is not verified yet is verified first.
func wholePhase(p Program, title string) workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:    string(p),
		Title:   title,
		Writes:  []string{p.File(), p.Unit() + " (enabled, running)"},
		Observe: observeWhole,
		Apply:   applyWhole,
		Undo:    rollBack,
	}
}

func observeWhole(ctx context.Context, t *Task) (workflow.State, error) {
	state, err := observeConfig(ctx, t)
	if err == nil && state == workflow.Done {
		state, err = observeReload(ctx, t)
	}
	if err != nil || state != workflow.Done || t.DryRun {
		return state, err
	}
	p, err := t.pending(ctx)
	return workflow.DoneIf(p == nil, err)
}

func applyWhole(ctx context.Context, t *Task) error {
	if err := preflight(ctx, t); err != nil {
		return err
	}
	for _, p := range []workflow.Phase[Task]{ConfigPhase(), reloadPhase()} {
		state, err := p.Observe(ctx, t)
		if err == nil && state != workflow.Done {
			err = p.Apply(ctx, t)
		}
		if err != nil {
			return err
		}
	}
	if t.DryRun {
		return nil
	}
	return verify(ctx, t)
}
