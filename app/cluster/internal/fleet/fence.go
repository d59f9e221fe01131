package fleet

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/app/cluster/internal/remote"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases"
)

// fence keeps a run from changing the cluster once another run has. Each host has a record of the last run that has
// changed the cluster, and accepts a change only while that is the record which the run has found before it looked at
// the cluster, or its own. So a run replaces only the records of earlier runs, and no clock or counter has to order them.
type fence struct {
	lock *Lock
	run  string
	// alive ends with the work, but not with an interruption: clean-ups must be confirmed too.
	alive context.Context
	// stopWork ends the context of the work.
	stopWork context.CancelCauseFunc
	// recording has an element while the run records its first change.
	recording chan struct{}
	// background counts the goroutines that may take the lock.
	background sync.WaitGroup

	mu sync.Mutex
	// found has the record that each host had at first.
	found map[string]string
	// own is zero until the first change.
	own lastRun
	// gaps counts the reasons to doubt the run, and confirmed those that the control planes have answered.
	gaps, confirmed int
	// round is the confirmation that is under way, or nil.
	round     *round
	overtaken error
}

func newFence(l *Lock) *fence {
	return &fence{lock: l, run: rand.Text(), recording: make(chan struct{}, 1), found: map[string]string{}}
}

// guard calls work. Meanwhile it has the run confirmed after each gap, so that one which only waits ends soon, too.
func (f *fence) guard(ctx context.Context, work func(context.Context) error) error {
	alive, end := context.WithCancel(context.WithoutCancel(ctx))
	defer f.background.Wait()
	defer end()
	f.alive = alive
	ctx, f.stopWork = context.WithCancelCause(ctx)
	defer f.stopWork(nil)
	Each(f.lock.fleet.sessions(), func(h *Host) {
		_ = f.find(ctx, h) // its first change asks again
	})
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

// find notes the record that a host has before this run changes it.
func (f *fence) find(ctx context.Context, h *Host) error {
	record, err := h.readLastRun(ctx, nil)
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, isKnown := f.found[h.Name]; !isKnown {
		f.found[h.Name] = record
	}
	return nil
}

// conditionFor returns what a host must check, or nil if its record is not known.
func (f *fence) conditionFor(h *Host) *remote.Fence {
	f.mu.Lock()
	defer f.mu.Unlock()
	found, isKnown := f.found[h.Name]
	if !isKnown {
		return nil
	}
	return &remote.Fence{File: state.LastRunFile, Run: f.run, Found: fmt.Sprintf("%x", sha256.Sum256([]byte(found))), Record: f.own.encode()}
}

// known returns the hosts whose records were found.
func (f *fence) known() (trusted, untrusted []*Host) {
	f.mu.Lock()
	names := slices.Sorted(maps.Keys(f.found))
	f.mu.Unlock()
	for _, h := range f.lock.fleet.sessions() {
		switch {
		case !slices.Contains(names, h.Name):
		case h.Role.Untrusted():
			untrusted = append(untrusted, h)
		default:
			trusted = append(trusted, h)
		}
	}
	return trusted, untrusted
}

// pass sends a change to a host, unless the run may have been overtaken.
func (f *fence) pass(ctx context.Context, h *Host, send func(*remote.Fence) error) error {
	if f.conditionFor(h) == nil {
		if err := cmp.Or(f.whyOvertaken(), f.find(ctx, h)); err != nil {
			return err
		}
		f.doubt() // what it has by now may be the record of a later run
	}
	if err := f.confirm(ctx); err != nil {
		return err
	}
	err := send(f.conditionFor(h))
	if !errors.Is(err, remote.ErrFenced) {
		return err
	}
	f.doubt()
	if err := f.confirm(ctx); err != nil {
		return err
	}
	record, _ := h.readLastRun(ctx, nil) // it only adds to the message
	return refusalBy(record)
}

// BeginChanges records the run on all hosts, unless it has done so. From then on, it has overtaken all earlier runs.
func (f *Fleet) BeginChanges(ctx context.Context) error { return f.fence.Load().begin(ctx) }

// IsOvertaken reports whether the run is known to have been overtaken.
func (f *Fleet) IsOvertaken() bool { return f.fence.Load().whyOvertaken() != nil }

func (f *fence) begin(ctx context.Context) error {
	f.recording <- struct{}{}
	defer func() { <-f.recording }()
	if f.hasBegun() {
		return nil
	}
	if err := f.confirm(ctx); err != nil {
		return err
	}
	f.mu.Lock()
	f.own = lastRun{Run: f.run, Operator: f.lock.holder, Time: time.Now().UTC().Truncate(time.Second)}
	f.mu.Unlock()
	trusted, untrusted := f.known()
	answers := f.ask(ctx, trusted, f.conditionFor)
	if slices.ContainsFunc(answers, func(a *answer) bool { return a.err != nil }) {
		f.doubt()
	}
	if err := f.confirm(ctx); err != nil {
		return err
	}
	f.warnOfUnrecorded(append(answers, f.ask(ctx, untrusted, f.conditionFor)...))
	return nil
}

// warnOfUnrecorded names the hosts that have missed the record. Each change tries to write it again.
func (f *fence) warnOfUnrecorded(answers []*answer) {
	for _, h := range f.lock.fleet.sessions() {
		hasRecord := func(a *answer) bool { return a.host == h && parseLastRun(a.record).Run == f.run }
		if !slices.ContainsFunc(answers, hasRecord) {
			const reason = "it has not recorded this run, so it may still accept a change from an earlier one"
			f.lock.fleet.Notify(Event{Kind: phases.Warning, Host: h.Name, Reason: reason})
		}
	}
}

func (f *fence) hasBegun() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.own.Run != ""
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
