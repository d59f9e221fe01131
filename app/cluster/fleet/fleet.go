// Package fleet holds the sessions with the hosts of a cluster: it connects, brings hactl along,
// runs commands and decodes their output. It does not decide what to run.
package fleet

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/workflow"
)

// maxParallel is how many hosts work at once.
const maxParallel = 50

// Event is progress on a host. Without a Host, it is the start of a stage.
type Event struct {
	Kind workflow.Kind
	At   time.Time
	Host string
	// Step names the step, or the stage. Phase is set if the event comes from within a node command.
	Step, Phase string
	Elapsed     time.Duration
	Reason      string
	// Code names the kind of a warning, if it has one.
	Code string
	// Steps is the number of steps in a stage.
	Steps int
}

// Options say how hosts are reached.
type Options struct {
	Dialer remote.Dialer
	// Lacks reports whether the command that was run has no flag of this name; nil if that is not known.
	Lacks func(flag string) bool
	// Binary returns hactl for Linux on an architecture, as Go names it.
	Binary func(arch string) (Binary, error)
	// Version is that of the operator's hactl, "" if it is not known.
	Version string
	// Notify gets one event at a time.
	Notify func(Event)
	// Reread discards what the hosts know of their programs: a failing disk changes no file's time.
	Reread bool
	// Hurries sets aside the workers that cannot get hactl within seconds; see Fleet.Plain.
	Hurries bool
	// Recovers keeps commands out of the hosts' advice that refuse while a recovery is unfinished. It also lets the
	// check restart a kube-proxy that is late.
	Recovers bool
	// Listed reports whether the cluster's file has a host, which need not be in the fleet. It may be nil.
	Listed func(host string) bool
	// Lost names the hosts that the operator has given up. They are contacted too, but nothing waits for them first.
	Lost []string
}

// Fleet is a set of sessions.
type Fleet struct {
	// Hosts are those that can be used, in the order given. Silent says why the others cannot:
	// they do not answer (see IsSilence), or they answer with an error.
	Hosts  []*Host
	Silent map[string]error
	// Plain are the workers in Silent that a fleet in a hurry could not give hactl. They still run other programs.
	Plain []*Host

	options  Options
	byName   map[string]*Host
	planes   []string // all control planes that are not absent
	notifyMu sync.Mutex
	traffic  traffic
	packed   packedFiles
	// connected says that byName and Silent are complete.
	connected bool
	// fence is set once the fleet has the lock.
	fence atomic.Pointer[fence]
	// changesBegun and changesEnded count the exchanges that may change something; see IsCurrent.
	changesBegun, changesEnded atomic.Int64
}

// Connect opens a session with each host. A host that fails does not keep it from the others: the
// errors of hosts that answer are returned only if no host can be used. The caller closes the fleet.
func Connect(ctx context.Context, hosts []spec.Host, o Options) (*Fleet, error) {
	f := &Fleet{Silent: map[string]error{}, options: o, byName: map[string]*Host{}}
	for _, described := range hosts {
		h := &Host{Host: described, fleet: f, program: nodeinfo.InstallPath, sessions: make(chan struct{}, mostSessions)}
		h.login = sync.OnceValue(func() error {
			_, err := h.connection(ctx)
			return err
		})
		f.Hosts = append(f.Hosts, h)
		if h.Role == spec.ControlPlane && !h.Absent {
			f.planes = append(f.planes, h.Name)
		}
	}
	var mu sync.Mutex
	var problems failure.List
	f.BeginStage("connect", len(hosts))
	tryCredentials(ctx, f.Hosts, o.Lost)
	setAside := func(h *Host, err error) {
		if err == nil {
			return
		}
		h.close()
		mu.Lock()
		defer mu.Unlock()
		if f.Silent[h.Name] = err; !IsSilence(err) {
			problems.Add(h.Name, err)
		}
	}
	isSetAside := func(h *Host) bool { return f.Silent[h.Name] != nil }
	Each(f.Hosts, func(h *Host) {
		setAside(h, f.Track(h.Name, "connect", func() error { return blameJumpHost(h.open(ctx)) }))
	})
	f.Hosts = slices.DeleteFunc(f.Hosts, isSetAside)
	f.sendPrograms(ctx, f.Hosts, func(h *Host, err error) {
		if err == nil || !h.mayBePlain() {
			setAside(h, err)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		f.Silent[h.Name] = err
		f.Plain = append(f.Plain, h)
	})
	f.Hosts = slices.DeleteFunc(f.Hosts, isSetAside)
	for _, h := range f.Hosts {
		f.byName[h.Name] = h
	}
	f.connected = true
	err := context.Cause(ctx)
	if err == nil && len(f.Hosts) == 0 {
		err = problems.Err()
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// IsSilence reports whether an error only says that a host has not answered.
func IsSilence(err error) bool {
	return errors.Is(err, remote.ErrSilent) || errors.Is(err, remote.ErrDisconnected)
}

// Host returns the session with a host, or nil.
func (f *Fleet) Host(name string) *Host { return f.byName[name] }

// Session is Host, but also returns one of Plain.
func (f *Fleet) Session(name string) *Host {
	if i := slices.IndexFunc(f.Plain, func(h *Host) bool { return h.Name == name }); i >= 0 {
		return f.Plain[i]
	}
	return f.Host(name)
}

// Select returns the sessions with hosts that have answered.
func (f *Fleet) Select(names []string) (hosts []*Host) {
	for _, name := range names {
		hosts = append(hosts, f.Host(name))
	}
	return hosts
}

// sessions returns all hosts that run commands.
func (f *Fleet) sessions() []*Host { return slices.Concat(f.Hosts, f.Plain) }

// Close disconnects.
func (f *Fleet) Close() {
	Each(f.sessions(), (*Host).close)
	f.packed.close()
}

// BeginStage reports the start of a stage with a number of steps.
func (f *Fleet) BeginStage(name string, steps int) {
	f.Notify(Event{Kind: workflow.Started, Step: name, Steps: steps})
}

// Track runs a step, and reports its start and its end.
func (f *Fleet) Track(host, step string, do func() error) error {
	began := time.Now()
	f.Notify(Event{Kind: workflow.Started, Host: host, Step: step})
	err := do()
	end := Event{Kind: workflow.Finished, Host: host, Step: step, Elapsed: time.Since(began)}
	if err != nil {
		end.Kind, end.Reason = workflow.Failed, textfile.Foreign(failure.AsFault(err).What)
	}
	f.Notify(end)
	return err
}

// Notify reports an event. It is safe for concurrent use.
func (f *Fleet) Notify(e Event) {
	f.notifyMu.Lock()
	defer f.notifyMu.Unlock()
	e.At = time.Now()
	f.options.Notify(e)
}

// Each calls do for all items in parallel, and waits.
func Each[T any](items []T, do func(T)) { eachOf(items, maxParallel, do) }

// eachOf begins with the items in their order, with at most width of them at once.
func eachOf[T any](items []T, width int, do func(T)) {
	var group errgroup.Group
	group.SetLimit(width)
	for _, item := range items {
		group.Go(func() error {
			do(item)
			return nil
		})
	}
	_ = group.Wait()
}

// Retry calls try once a second while it asks for that, up to a limit, and returns its last error.
// Unlike in package wait, the limit never cuts an attempt short: a node command must finish.
func Retry(ctx context.Context, limit time.Duration, try func() (again bool, err error)) error {
	again, err := try()
	for deadline := time.Now().Add(limit); again && time.Now().Before(deadline); again, err = try() {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(time.Second):
		}
	}
	return err
}
