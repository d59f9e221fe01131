package workflow

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/faults"
)

// undoLimit is the timeout of the rollback after a failure or an interrupt.
const undoLimit = 30 * time.Second

// Options selects the phases to run and receives events.
type Options struct {
	// Only and Skip are canonical paths (see Resolve). If Only is not empty,
	// only these phases run. The phases in Skip do not run.
	Only, Skip []string
	// Notify is called with every event, one at a time. It may be nil.
	Notify func(Event)
	// Now is the clock; nil means time.Now.
	Now func() time.Time
}

// Run runs the list in order over s. It stops at the first phase that fails, and
// then calls Undo of the phases that it has applied, in reverse order. The error
// is a *PhaseError.
func Run[S any](ctx context.Context, list []Phase[S], s *S, o Options) error {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Notify == nil {
		o.Notify = func(Event) {}
	}
	r := &run[S]{s: s, o: o}
	_, err := r.list(ctx, "", 0, list)
	if err != nil {
		r.undo(ctx)
	}
	return err
}

type run[S any] struct {
	s       *S
	o       Options
	mu      sync.Mutex // events may come from goroutines of a phase
	applied []applied[S]
}

type applied[S any] struct {
	phase *Phase[S]
	emit  func(Event)
}

// list runs the phases. It returns Unchanged if all phases that ran are
// unchanged.
func (r *run[S]) list(ctx context.Context, parent string, depth int, list []Phase[S]) (Kind, error) {
	ran, made := 0, false
	for i := range list {
		path := join(parent, list[i].Name)
		if len(r.o.Only) > 0 && !within(path, r.o.Only) && !above(path, r.o.Only) {
			continue
		}
		kind, err := r.one(ctx, path, depth, &list[i])
		if err != nil {
			return Failed, err
		}
		ran++
		made = made || kind == Finished
	}
	if ran > 0 && !made {
		return Unchanged, nil
	}
	return Finished, nil
}

// one runs a phase and returns its last event.
func (r *run[S]) one(ctx context.Context, path string, depth int, p *Phase[S]) (Kind, error) {
	emit := r.emitter(path, depth, p)
	if within(path, r.o.Skip) {
		emit(Event{Kind: Skipped, Reason: "--skip-phases"})
		return Skipped, nil
	}
	if p.Skip != nil {
		if reason := p.Skip(r.s); reason != "" {
			emit(Event{Kind: Skipped, Reason: reason})
			return Skipped, nil
		}
	}
	emit(Event{Kind: Started})
	kind, err := r.work(ctx, path, depth, p, emit)
	if err != nil {
		emit(Event{Kind: Failed, Err: err})
		if p.Apply == nil {
			return Failed, err // it has the path of the sub-phase
		}
		return Failed, &faults.PhaseError{Phase: path, Err: err}
	}
	emit(Event{Kind: kind})
	return kind, nil
}

// work runs Observe and Apply, or the sub-phases, and returns the last event.
func (r *run[S]) work(ctx context.Context, path string, depth int, p *Phase[S], emit func(Event)) (Kind, error) {
	if p.Apply == nil { // a group, perhaps an empty one
		r.begin(p, emit)
		return r.list(ctx, path, depth+1, p.Phases)
	}
	if ctx.Err() != nil {
		return Failed, context.Cause(ctx)
	}
	ctx = withReporter(ctx, func(k Kind, code, text string) { emit(Event{Kind: k, Code: code, Reason: text}) })
	if p.Observe == nil {
		r.begin(p, emit)
		return Finished, p.Apply(ctx, r.s)
	}
	state, err := p.Observe(ctx, r.s)
	if err != nil {
		return Failed, err
	}
	if state == Done {
		return Unchanged, nil
	}
	r.begin(p, emit)
	if err := p.Apply(ctx, r.s); err != nil {
		return Failed, err
	}
	state, err = p.Observe(ctx, r.s)
	if err != nil {
		return Failed, fmt.Errorf("verify the result: %w", err)
	}
	if state != Done {
		return Failed, faults.ErrUnfinished
	}
	return Finished, nil
}

// begin records that the phase must be rolled back if the run fails.
func (r *run[S]) begin(p *Phase[S], emit func(Event)) {
	if p.Undo != nil {
		r.applied = append(r.applied, applied[S]{p, emit})
	}
}

// undo rolls back in reverse order. It ignores the end of ctx, because the user
// may have interrupted the run, but has its own timeout.
func (r *run[S]) undo(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoLimit)
	defer cancel()
	for i := len(r.applied) - 1; i >= 0; i-- {
		a := r.applied[i]
		if err := a.phase.Undo(ctx, r.s); err != nil {
			a.emit(Event{Kind: Warning, Reason: fmt.Sprintf("could not roll back: %v", err)})
			continue
		}
		a.emit(Event{Kind: Undone})
	}
}

func (r *run[S]) emitter(path string, depth int, p *Phase[S]) func(Event) {
	start := r.o.Now()
	return func(e Event) {
		r.mu.Lock()
		defer r.mu.Unlock()
		now := r.o.Now()
		if e.Kind == Started {
			start = now
		}
		r.o.Notify(Event{
			Phase: path, Title: p.Title, Depth: depth, Group: len(p.Phases) > 0,
			Kind: e.Kind, At: now, Elapsed: now.Sub(start),
			Reason: strings.TrimSpace(e.Reason), Code: e.Code, Err: e.Err,
		})
	}
}
