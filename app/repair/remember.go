package repair

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/machine/machinestate"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/health/check"
	"github.com/hactl/hactl/phases/repair"
)

// Remembered is the result of Remember.
type Remembered struct {
	// Current names the services and static pods whose present files are recorded.
	Current []string `json:"current"`
	// Changes are the lines with which the others have not been seen working.
	Changes []string `json:"changes,omitempty"`
	// Machine is what others than hactl have changed on the machine since the record before, and often breaks something.
	Machine []string `json:"machine,omitempty"`
	// Unproven says why nothing new was recorded.
	Unproven string `json:"unproven,omitempty"`
}

// Text writes the result for people.
func (r *Remembered) Text(w io.Writer) error {
	p := report.To(w)
	if r.Unproven != "" {
		p.Line("Recorded nothing new: %s", r.Unproven)
	} else {
		p.Line("Recorded as working: %s.", cmp.Or(strings.Join(r.Current, ", "), "nothing"))
	}
	for _, line := range r.Changes {
		p.Line("not recorded: %s", line)
	}
	for _, line := range r.Machine {
		p.Line("note: since the record before: %s", line)
	}
	return p.Err
}

// Remember records this machine, and the files with which its services and static pods work. The caller has seen
// the check pass. It takes no lock, which would make another command fail, and records nothing while one holds it.
func Remember(ctx context.Context, a *app.App) (*Remembered, error) {
	return withoutLock(ctx, a, func(t *repair.Task, r *Remembered) error {
		var machineErr error
		var reading sync.WaitGroup
		machine := *t // a task is for one goroutine
		reading.Go(func() { r.Machine, machineErr = machine.RememberMachine(ctx, a.DialTCP) })
		current, err := t.Remember(ctx)
		r.Current, r.Changes = append(r.Current, current...), t.Changes(ctx)
		reading.Wait()
		return errors.Join(err, machineErr)
	})
}

// Refresh is Remember without a check: it records no file that has changed.
func Refresh(ctx context.Context, a *app.App) (*Remembered, error) {
	return withoutLock(ctx, a, func(t *repair.Task, r *Remembered) error {
		current, err := t.Refresh(ctx)
		r.Current, r.Changes = append(r.Current, current...), t.Changes(ctx)
		return err
	})
}

func withoutLock(ctx context.Context, a *app.App, record func(*repair.Task, *Remembered) error) (*Remembered, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	r := &Remembered{Current: []string{}}
	if m.LockHolder(ctx) != "" {
		return r, nil
	}
	return r, record(newSession(ctx, a, m, Input{}).task, r)
}

// RememberIfProven is Remember if the result of a check, which may be nil, proves this node. It returns
// Remembered.Machine. A record that cannot be written fails no command.
func RememberIfProven(ctx context.Context, a *app.App, r *check.Result) []string {
	name := kubeletconf.NodeName(ctx, a.Host)
	if r == nil || name == "" || !r.Proves(name) {
		return nil
	}
	recorded, _ := Remember(ctx, a)
	return recorded.Machine
}

// CheckAndRemember is hactl node remember. There is nothing to check on a host that is not a node, and in a
// cluster without a pod network.
func CheckAndRemember(ctx context.Context, a *app.App, notify func(workflow.Event)) (*Remembered, error) {
	hostname, _ := a.Hostname() // the files have the name, too
	if machine := repair.Identify(ctx, a.Host, hostname); machine.IsNode() {
		r, err := checkOwnNode(ctx, a, notify)
		if err != nil || !r.NoPodNetwork && !r.Proves(machine.Name) {
			unchanged, err := Refresh(ctx, a)
			unchanged.Unproven = "the check does not pass on this node; see why: hactl check"
			return unchanged, cmp.Or(context.Cause(ctx), err)
		}
	}
	return Remember(ctx, a)
}

// Examine adds the result of diagnoseForCluster to a machine's facts, and what is no damage, but may
// explain trouble: the lines that have changed since its components were last seen working, and what
// preflight would refuse in a new node.
func Examine(ctx context.Context, a *app.App, scope nodeinfo.Scope, facts *nodeinfo.Facts) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	s := newSession(ctx, a, m, Input{Scope: scope})
	facts.Damage, facts.Shared = s.diagnoseForCluster(ctx)
	if s.task.IsNode() {
		for _, fault := range s.preflight(ctx) {
			facts.Unfit = append(facts.Unfit, textfile.Foreign(fault.Error()))
		}
	}
	facts.Recorded = s.task.IsRecorded(ctx)
	if !facts.Recorded {
		facts.Changes = s.task.Changes(ctx)
	}
}

// KeepRecords drops the records of the files that a use case changes under the lock, and notes its changes of the
// machine as hactl's own. The caller calls the returned function after one that has succeeded. A record that cannot be
// written fails no command; Remember would show why.
func KeepRecords(a *app.App) func(context.Context) {
	var changed atomic.Bool
	lock := a.Lock
	a.Lock = func(ctx context.Context, holder string) (func() error, error) {
		began := time.Now() // the clock that dates files
		release, err := lock(ctx, holder)
		if err != nil {
			return release, err
		}
		// A repair changes files towards their records, and keeps those itself.
		isRepair := strings.HasSuffix(holder, ": "+commandName)
		if !isRepair {
			changed.Store(true)
		}
		noteOwnChanges := watchMachine(ctx, a, holder)
		return func() error {
			ctx := context.WithoutCancel(ctx)
			if !isRepair {
				forget(ctx, a, began)
			}
			_ = noteOwnChanges(ctx)
			return release()
		}, nil
	}
	return func(ctx context.Context) {
		if changed.Load() && ctx.Err() == nil && nodefiles.Any(ctx, a.Host, repair.RecordDir) {
			ctx, cancel := context.WithTimeout(ctx, wait.Prompt)
			defer cancel()
			_, _ = Refresh(ctx, a)
		}
	}
}

// watchMachine leaves out two commands that must not be delayed. A load balancer's new list changes nothing else, and
// what changes before a reboot is the work of the user's --command.
func watchMachine(ctx context.Context, a *app.App, holder string) func(context.Context) error {
	if _, command, _ := strings.Cut(holder, ": "); command == nodeinfo.SyncCommand || command == nodeinfo.RebootCommand {
		return func(context.Context) error { return nil }
	}
	return machinestate.Watch(ctx, a.Host)
}

func forget(ctx context.Context, a *app.App, began time.Time) {
	if !nodefiles.Any(ctx, a.Host, repair.RecordDir) {
		return
	}
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	_ = newSession(ctx, a, m, Input{}).task.Forget(ctx, began)
}
