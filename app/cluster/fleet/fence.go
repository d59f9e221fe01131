package fleet

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

// findLimit is how long a run asks a control plane or an etcd host for its record before it goes on without.
const findLimit = 3 * time.Second

// fence keeps a run from changing the cluster once another run has. Each host has a record of the last run that has
// changed the cluster, and accepts a change only while that is the record which the run has found before it looked at
// the cluster, or its own. So a run replaces only the records of earlier runs, and no clock has to order them.
type fence struct {
	lock *Lock
	run  string
	// alive ends with the work, but not with an interruption: clean-ups must be confirmed too.
	alive context.Context
	// stopWork ends the context of the work.
	stopWork context.CancelCauseFunc
	// recording has an element while the run records itself, and guards isRecorded.
	recording  chan struct{}
	isRecorded bool
	// background counts the goroutines that may take the lock.
	background sync.WaitGroup

	mu sync.Mutex
	// found has the record that each host had at first.
	found map[string]string
	// voters are the control planes on which the run relies.
	voters []string
	// own is zero until the first change.
	own lastRun
	// gaps counts the reasons to doubt the run, and confirmed those that the control planes have answered.
	gaps, confirmed int
	// round is the confirmation that is under way, or nil.
	round     *round
	overtaken error
}

func newFence(l *Lock) *fence {
	f := &fence{lock: l, run: rand.Text(), recording: make(chan struct{}, 1), found: map[string]string{}}
	for _, h := range l.fleet.Hosts {
		if h.Role == spec.ControlPlane && !h.Absent {
			f.voters = append(f.voters, h.Name)
		}
	}
	return f
}

// findRecords reads the hosts' records. One that it misses confirms nothing, until the others have; see adopt.
func (f *fence) findRecords(ctx context.Context) {
	clear(f.found)
	Each(f.lock.fleet.sessions(), func(h *Host) {
		_ = Retry(ctx, findLimit, func() (again bool, _ error) {
			record, err := h.readLastRun(ctx, nil)
			if err == nil {
				f.setFound(h, record)
			}
			return err != nil && !h.Role.Untrusted(), err
		})
	})
}

// guard calls work. Meanwhile it has the run confirmed after each gap, so that one which only waits ends soon, too.
func (f *fence) guard(ctx context.Context, work func(context.Context) error) error {
	alive, end := context.WithCancel(context.WithoutCancel(ctx))
	defer f.background.Wait()
	defer end()
	f.alive = alive
	ctx, f.stopWork = context.WithCancelCause(ctx)
	defer f.stopWork(nil)
	f.lock.fleet.fence.Store(f)
	f.background.Go(f.watch)
	err := work(ctx)
	if ctx.Err() == nil {
		_ = f.confirm(ctx) // only an overtaken run has another outcome
	}
	return cmp.Or(f.whyOvertaken(), err)
}

func (f *fence) watch() {
	for {
		select {
		case <-f.alive.Done():
			return
		case <-time.After(heartbeat):
			_ = f.confirm(f.alive) // the next change reports the error
		}
	}
}

// pass sends a change to a host, unless the run may have been overtaken.
func (f *fence) pass(ctx context.Context, h *Host, send func(*remote.Fence) error) error {
	if err := f.confirm(ctx); err != nil {
		return err
	}
	if !f.knows(h) {
		if err := f.adopt(ctx, h); err != nil {
			return err
		}
	}
	err := send(f.conditionFor(h))
	if !errors.Is(err, remote.ErrFenced) {
		return err
	}
	if err := f.confirmAnew(ctx); err != nil {
		return err
	}
	record, _ := h.readLastRun(ctx, nil) // it only adds to the message
	return refusalBy(record)
}

// adopt reads a record that findRecords has missed. That is an earlier run's if this run is confirmed afterwards.
func (f *fence) adopt(ctx context.Context, h *Host) error {
	record, err := h.readLastRun(ctx, nil)
	if err != nil {
		return err
	}
	if err := f.confirmAnew(ctx); err != nil {
		return err
	}
	f.setFound(h, record)
	return nil
}

// RelyOn names the control planes of which a majority must confirm the run after a gap. It does nothing without the lock.
func (f *Fleet) RelyOn(planes []string) {
	if fence := f.fence.Load(); fence != nil {
		fence.mu.Lock()
		defer fence.mu.Unlock()
		fence.voters = planes
	}
}

// BeginChanges records the run on all hosts, unless it has done so. From then on, it has overtaken all earlier runs.
func (f *Fleet) BeginChanges(ctx context.Context) error { return f.fence.Load().begin(ctx) }

// Confirm returns nil if the run is known not to have been overtaken. It asks only after a gap.
func (f *Fleet) Confirm(ctx context.Context) error { return f.fence.Load().confirm(ctx) }

// IsOvertaken reports whether the run is known to have been overtaken.
func (f *Fleet) IsOvertaken() bool { return f.fence.Load().whyOvertaken() != nil }

// begin looks at the records before it writes one, so that a plan which is out of date stops no other run.
func (f *fence) begin(ctx context.Context) error {
	f.recording <- struct{}{}
	defer func() { <-f.recording }()
	if f.isRecorded {
		return nil
	}
	if err := f.confirm(ctx); err != nil {
		return err
	}
	trusted, untrusted := f.known()
	for _, a := range f.ask(ctx, trusted, nil) {
		if err := f.judge(a); errors.Is(err, ErrOvertaken) {
			return err
		}
	}
	f.mu.Lock()
	f.own.Run = f.run
	f.own.Operator = f.lock.holder
	f.own.Time = time.Now().UTC().Truncate(time.Second)
	f.mu.Unlock()
	answers := f.ask(ctx, trusted, f.conditionFor)
	if slices.ContainsFunc(answers, func(a *answer) bool { return a.err != nil }) {
		f.doubt()
	}
	if err := f.confirm(ctx); err != nil {
		return err
	}
	f.warnOfUnrecorded(append(answers, f.ask(ctx, untrusted, f.conditionFor)...))
	f.isRecorded = true
	return nil
}

// warnOfUnrecorded names the hosts that have missed the record. Each change tries to write it again.
func (f *fence) warnOfUnrecorded(answers []*answer) {
	for _, h := range f.lock.fleet.sessions() {
		hasRecord := func(a *answer) bool { return a.host == h && parseLastRun(a.record).Run == f.run }
		if !slices.ContainsFunc(answers, hasRecord) {
			const reason = "it has not recorded this run, so it may still accept a change from an earlier one"
			f.lock.fleet.Notify(Event{Kind: workflow.Warning, Host: h.Name, Reason: reason})
		}
	}
}

// conditionFor returns what a host whose record is known must check before its next change.
func (f *fence) conditionFor(h *Host) *remote.Fence {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.own.Serial++
	found := fmt.Sprintf("%x", sha256.Sum256([]byte(f.found[h.Name])))
	return &remote.Fence{File: state.LastRunFile, Spare: state.SpareLastRunFile, Run: f.run, Found: found, Record: f.own.encode()}
}

func (f *fence) setFound(h *Host, record string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.found[h.Name] = record
}

func (f *fence) knows(h *Host) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, isFound := f.found[h.Name]
	return isFound
}

// known returns the hosts whose records were found.
func (f *fence) known() (trusted, untrusted []*Host) {
	for _, h := range f.lock.fleet.sessions() {
		switch {
		case !f.knows(h):
		case h.Role.Untrusted():
			untrusted = append(untrusted, h)
		default:
			trusted = append(trusted, h)
		}
	}
	return trusted, untrusted
}

func (f *fence) whyOvertaken() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.overtaken
}

// doubt makes the next change wait for a confirmation.
func (f *fence) doubt() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.gaps++
}
