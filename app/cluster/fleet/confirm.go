package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/state"
)

// maxRounds is how many confirmations in a row a change waits for, if each is followed by a further gap.
const maxRounds = 3

// ErrHeld is in the error of a change that must wait, because another operator has taken the lock during a gap. That
// run has changed nothing yet.
var ErrHeld = errors.New("this run has lost the lock")

var errBreaking = errors.New("the connections to the control planes keep breaking")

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
			return unconfirmed(errBreaking)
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

// confirmAnew is confirm, but asks even without a gap.
func (f *fence) confirmAnew(ctx context.Context) error {
	f.doubt()
	return f.confirm(ctx)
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
	for _, a := range f.ask(ctx, trusted, nil) {
		if err := f.judge(a); errors.Is(err, ErrOvertaken) {
			return err
		} else if err != nil {
			problems = append(problems, fmt.Errorf("%s: %v", a.host.Name, err))
		} else {
			agreeing = append(agreeing, a.host)
		}
	}
	if !f.isMajority(agreeing) {
		return unconfirmed(problems...)
	}
	gaps := f.gapsSoFar()
	if _, err := f.lock.takeMissing(ctx, agreeing); err != nil {
		f.lock.release() // or each of the two runs could wait for the other's parts
		return faults.CodeUnsafe.Fault(err.Error(), ErrHeld).With(SeeStatus)
	}
	var confirming []*Host
	for _, a := range f.ask(ctx, agreeing, f.conditionFor) {
		switch {
		case errors.Is(a.err, remote.ErrFenced): // the next round reads who has come
			f.doubt()
			return nil
		case a.err != nil:
			problems = append(problems, fmt.Errorf("%s: %v", a.host.Name, a.err))
		default:
			confirming = append(confirming, a.host)
		}
	}
	if !f.isMajority(confirming) || len(f.lock.held()) < f.lock.needed {
		return unconfirmed(problems...)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.confirmed = gaps
	return nil
}

// ask reads the records of some hosts: behind the fence that condition returns for each, unless it is nil.
func (f *fence) ask(ctx context.Context, hosts []*Host, condition func(*Host) *remote.Fence) []*answer {
	answers := make([]*answer, len(hosts))
	for i, h := range hosts {
		answers[i] = &answer{host: h}
	}
	Each(answers, func(a *answer) {
		var fence *remote.Fence
		if condition != nil {
			fence = condition(a.host)
		}
		a.record, a.err = a.host.readLastRun(ctx, fence)
	})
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

// gapsSoFar returns the number of gaps that a round answers if it takes the lock from now on.
func (f *fence) gapsSoFar() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lock.forgetLapsed()
	return f.gaps
}

// isMajority reports whether some hosts include most of the voters, if there are any.
func (f *fence) isMajority(hosts []*Host) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	votes := slices.DeleteFunc(slices.Clone(hosts), func(h *Host) bool { return !slices.Contains(f.voters, h.Name) })
	return len(f.voters) == 0 || 2*len(votes) > len(f.voters)
}

// unconfirmed returns an error that is remote.ErrSilent, so that a step is tried again for as long as for a silent host.
func unconfirmed(causes ...error) error {
	why := errors.Join(append([]error{tooFewError{}}, causes...)...)
	return faults.CodeFailed.Fault("cannot find out whether another run has changed the cluster, so this one has stopped", why).With(SeeStatus)
}

// IsUnconfirmed reports whether a change was not sent, because too few control planes have confirmed the run.
func IsUnconfirmed(err error) bool { return errors.Is(err, tooFewError{}) }

type tooFewError struct{}

func (tooFewError) Error() string { return "too few control planes confirm this run" }
func (tooFewError) Unwrap() error { return remote.ErrSilent }
