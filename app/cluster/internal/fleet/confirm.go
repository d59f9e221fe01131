package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/remote"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases"
)

// maxRounds is how many confirmations in a row a change waits for, if each is followed by a further gap.
const maxRounds = 3

// ErrHeld is in the error of a change that must wait, because another operator has taken the lock during a gap. That
// run has changed nothing yet.
var ErrHeld = errors.New("this run has lost the lock")

// round is one attempt to confirm a run, which all of its changes wait for.
type round struct {
	done chan struct{}
	err  error
}

// answer is the record of a host, or why it is not known.
type answer struct {
	host   *Host
	record string
	err    error
}

// confirm returns nil if there has been no gap since most control planes have confirmed the run. Its errors are
// ErrOvertaken, ErrHeld, or remote.ErrSilent if it cannot find out.
func (f *fence) confirm(ctx context.Context) error {
	for rounds := 0; ; rounds++ {
		r := f.dueRound()
		if r == nil {
			return f.whyOvertaken()
		}
		if rounds == maxRounds {
			return unconfirmed(errors.New("the connections to the control planes keep breaking"))
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-r.done:
		}
		if r.err != nil {
			return r.err
		}
	}
}

// dueRound returns the round to wait for, or nil if none is needed.
func (f *fence) dueRound() *round {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.lock.forgetLapsed() {
		f.gaps++
	}
	if f.overtaken != nil || f.gaps == f.confirmed {
		return nil
	}
	if f.round != nil {
		return f.round
	}
	r := &round{done: make(chan struct{})}
	f.round = r
	f.background.Go(func() {
		defer close(r.done)
		r.err = f.askControlPlanes(f.alive)
		f.mu.Lock()
		defer f.mu.Unlock()
		f.round = nil
	})
	return r
}

// askControlPlanes reads the records before it takes the lock again, because an overtaken run must not get in the way
// of the later one. It then renews the records under the lock.
func (f *fence) askControlPlanes(ctx context.Context) error {
	trusted, _ := f.known()
	var agreeing []*Host
	var problems []error
	for _, a := range f.ask(ctx, trusted, func(*Host) *remote.Fence { return nil }) {
		if err := f.judge(a); errors.Is(err, ErrOvertaken) {
			return err
		} else if err != nil {
			problems = append(problems, fmt.Errorf("%s: %v", a.host.Name, err))
		} else {
			agreeing = append(agreeing, a.host)
		}
	}
	if !hasMajority(agreeing, trusted) {
		return unconfirmed(problems...)
	}
	gaps := f.renewRecord()
	if _, err := f.lock.takeMissing(ctx, agreeing); err != nil {
		return phases.CodeUnsafe.Fault(err.Error(), ErrHeld).With(seeStatus)
	}
	var confirming []*Host
	for _, a := range f.ask(ctx, agreeing, f.conditionFor) {
		switch {
		case errors.Is(a.err, remote.ErrFenced): // the next round reads who has come
			f.doubt()
			return nil
		case a.err != nil:
			problems = append(problems, fmt.Errorf("%s: %v", a.host.Name, a.err))
		case !f.isCurrent(a.record): // so it may lack the record of a later run, too
			problems = append(problems, fmt.Errorf("%s: cannot write %s", a.host.Name, state.LastRunFile))
		default:
			confirming = append(confirming, a.host)
		}
	}
	if !hasMajority(confirming, trusted) || len(f.lock.held()) < f.lock.needed {
		return unconfirmed(problems...)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.confirmed = gaps
	return nil
}

func (f *fence) ask(ctx context.Context, hosts []*Host, condition func(*Host) *remote.Fence) []*answer {
	answers := make([]*answer, len(hosts))
	for i, h := range hosts {
		answers[i] = &answer{host: h}
	}
	Each(answers, func(a *answer) { a.record, a.err = a.host.readLastRun(ctx, condition(a.host)) })
	return answers
}

// judge returns nil if a host's record shows no other run. One that does ends the work.
func (f *fence) judge(a *answer) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch last := parseLastRun(a.record); {
	case a.err != nil:
		return a.err
	case last.Run == f.run, a.record == f.found[a.host.Name]:
		return nil
	case last.Run == "":
		return errors.New(state.LastRunFile + " is missing or damaged")
	default:
		f.overtaken = overtakenBy(last)
		f.stopWork(f.overtaken)
		return f.overtaken
	}
}

// renewRecord makes the run's record one that no other run has found, and returns the number of gaps so far.
func (f *fence) renewRecord() (gaps int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lock.forgetLapsed()
	f.own.Gaps++
	return f.gaps
}

// isCurrent reports whether a host has written the run's record, if the run has one yet.
func (f *fence) isCurrent(record string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.own.Run == "" || parseLastRun(record).encode() == f.own.encode()
}

// hasMajority reports whether some hosts include most of the control planes on which the run relies, if there are any.
func hasMajority(some, all []*Host) bool {
	count := func(hosts []*Host) int {
		return len(slices.DeleteFunc(slices.Clone(hosts), func(h *Host) bool { return h.Role != spec.ControlPlane || h.Absent }))
	}
	return count(all) == 0 || 2*count(some) > count(all)
}

// unconfirmed returns an error that is remote.ErrSilent, so that a step is tried again for as long as for a silent host.
func unconfirmed(causes ...error) error {
	why := errors.Join(append([]error{tooFewError{}}, causes...)...)
	return phases.CodeFailed.Fault("cannot find out whether another run has changed the cluster, so this one has stopped", why).With(seeStatus)
}

type tooFewError struct{}

func (tooFewError) Error() string { return "too few control planes confirm this run" }
func (tooFewError) Unwrap() error { return remote.ErrSilent }
