package repair

import (
	"cmp"
	"context"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/wait"
	"github.com/hactl/hactl/phases/repair"
	"github.com/hactl/hactl/phases/shared/nodefiles"
	"github.com/hactl/hactl/phases/shared/report"
)

// Remembered is the result of Remember.
type Remembered struct {
	// Current names the services and static pods whose present files are recorded.
	Current []string `json:"current"`
	// Changes are the lines with which the others have not been seen working.
	Changes []string `json:"changes,omitempty"`
}

// Text writes the result for people.
func (r *Remembered) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("Recorded as working: %s.", cmp.Or(strings.Join(r.Current, ", "), "nothing"))
	for _, line := range r.Changes {
		p.Line("not recorded: %s", line)
	}
	return p.Err
}

// Remember records the files with which this machine's services and static pods work. It takes no lock,
// which would make another command fail, and records nothing while one holds it.
func Remember(ctx context.Context, a *app.App) (*Remembered, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	r := &Remembered{Current: []string{}}
	if m.LockHolder(ctx) != "" {
		return r, nil
	}
	t := newSession(ctx, a, m, Input{}).task
	current, err := t.Remember(ctx)
	r.Current, r.Changes = append(r.Current, current...), t.Changes(ctx)
	return r, err
}

// Examine adds the result of DiagnoseForCluster to a machine's facts, and what is no damage, but may
// explain trouble: the lines that have changed since its components were last seen working, and what
// preflight would refuse in a new node.
func Examine(ctx context.Context, a *app.App, scope nodeinfo.Scope, facts *nodeinfo.Facts) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	s := newSession(ctx, a, m, Input{Scope: scope})
	facts.Damage, facts.Shared = s.diagnoseForCluster(ctx)
	if s.task.IsNode() {
		for _, fault := range s.preflight(ctx) {
			facts.Unfit = append(facts.Unfit, phases.Foreign(fault.Error()))
		}
	}
	facts.Recorded = s.task.IsRecorded(ctx)
	if !facts.Recorded {
		facts.Changes = s.task.Changes(ctx)
	}
}

// KeepRecords makes the records follow each use case that locks this machine. The caller calls the
// returned function after one that has succeeded. A record that cannot be written fails no command;
// Remember would show why.
func KeepRecords(a *app.App) func(context.Context) {
	var changed atomic.Bool
	lock := a.Lock
	a.Lock = func(ctx context.Context, holder string) (func() error, error) {
		began := time.Now() // the clock that dates files
		release, err := lock(ctx, holder)
		// A repair changes files towards their records, and keeps those itself.
		if err != nil || strings.HasSuffix(holder, ": "+commandName) {
			return release, err
		}
		changed.Store(true)
		return func() error {
			forget(context.WithoutCancel(ctx), a, began)
			return release()
		}, nil
	}
	return func(ctx context.Context) {
		if changed.Load() && ctx.Err() == nil {
			ctx, cancel := context.WithTimeout(ctx, wait.Prompt)
			defer cancel()
			_, _ = Remember(ctx, a)
		}
	}
}

func forget(ctx context.Context, a *app.App, began time.Time) {
	if !nodefiles.Any(ctx, a.Host, repair.RecordDir) {
		return
	}
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	_ = newSession(ctx, a, m, Input{}).task.Forget(ctx, began)
}
