package workflow

import (
	"context"
	"sync"
	"time"
)

// Kind is a kind of event.
type Kind string

// The kinds of events, in the order in which a phase can have them.
const (
	Started   Kind = "started"
	Progress  Kind = "progress"  // Reason says what is being waited for or done
	Warning   Kind = "warning"   // Reason says what a person should look at
	Unchanged Kind = "unchanged" // Observe found nothing to do, or no sub-phase had anything to do
	Skipped   Kind = "skipped"   // Reason says why
	Finished  Kind = "finished"
	Failed    Kind = "failed" // Err says why
	Undone    Kind = "undone" // what the phase had made visible to others is rolled back
)

// Event is an event of a run. Events do not contain secrets.
type Event struct {
	Phase   string // the path, "certs/apiserver"
	Title   string
	Depth   int  // 0 for a phase of the list itself
	Group   bool // the phase has sub-phases
	Kind    Kind
	At      time.Time
	Elapsed time.Duration // since Started; zero in Started itself
	Reason  string
	// Code names the kind of a warning for programs, whatever its wording. Most warnings have none.
	Code string
	Err  error
}

type reporterKey struct{}

// reporter sends events of one phase.
type reporter func(kind Kind, code, reason string)

func withReporter(ctx context.Context, r reporter) context.Context {
	return context.WithValue(ctx, reporterKey{}, r)
}

// Reporting returns a context for work outside a run: Report and Warn send events of the phase
// to notify, one at a time.
func Reporting(ctx context.Context, phase string, notify func(Event), now func() time.Time) context.Context {
	var one sync.Mutex
	began := now()
	return withReporter(ctx, func(kind Kind, code, text string) {
		one.Lock()
		defer one.Unlock()
		at := now()
		notify(Event{Phase: phase, Kind: kind, At: at, Elapsed: at.Sub(began), Reason: text, Code: code})
	})
}

// Report sends a Progress event: what the running phase does or waits for.
// Outside a run it does nothing.
func Report(ctx context.Context, text string) { send(ctx, Progress, "", text) }

// Warn sends a Warning event. Warnings are shown together at the end of a run.
// Outside a run it does nothing.
func Warn(ctx context.Context, text string) { send(ctx, Warning, "", text) }

// WarnAs is Warn for a warning that programs recognize by its code.
func WarnAs(ctx context.Context, code, text string) { send(ctx, Warning, code, text) }

func send(ctx context.Context, kind Kind, code, text string) {
	if r, ok := ctx.Value(reporterKey{}).(reporter); ok {
		r(kind, code, text)
	}
}
