// Package wait waits for conditions. All waits of hactl go through it: they
// react to events where there are any, and a timeout names the condition.
package wait

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// The back-off for a condition without events, such as a socket that does
	// not listen yet.
	shortest = 20 * time.Millisecond
	longest  = 500 * time.Millisecond
	// remoteShare is the part of a wait for a remote server that a pause may take, up to
	// longestRemote.
	remoteShare   = 20
	longestRemote = 5 * time.Second
	// peekInterval is the pause between two calls of Peek.
	peekInterval = 100 * time.Millisecond
	// safety is how often a condition with events is checked without one, in
	// case an event was lost.
	safety = 2 * time.Second
	// quiet is how long a wait takes before it is reported.
	quiet = 300 * time.Millisecond
)

// Condition is something to wait for.
type Condition struct {
	// What names the condition for people: "kube-apiserver is ready".
	What string
	// Check reports whether the condition is met. An error ends the wait. If
	// the condition is not met yet, status says why ("connection refused"); it
	// is shown while hactl waits and after a timeout.
	Check func(ctx context.Context) (met bool, status string, err error)
	// Each value of Wake causes a check, until Wake is closed. If it is nil,
	// Check is called with a back-off of 20 to 500 ms.
	Wake <-chan struct{}
	// Remote says that checks may burden the server, as when many nodes wait for it. The
	// pauses then grow to a twentieth of the time so far and at most 5 s, so that the server
	// can recover.
	Remote bool
	// Peek, if set, is a cheap test that is called every 100 ms; if it returns
	// true, Check is called at once. If the condition is still not met then,
	// Peek is not called until after the next check. With Remote, its pauses grow too.
	Peek func(ctx context.Context) bool
	// LimitName is the configuration field of the limit, for the error
	// ("timeouts.controlPlaneComponentHealthCheck"). It may be empty.
	LimitName string
	// Progress, if set, describes how far the work has come ("300 MB received"). It is
	// called every few seconds, and the limit starts again with each new text but "". So it
	// must only change when the work gets closer to its end.
	Progress func(ctx context.Context) string
}

// TimeoutError reports that a condition was not met within the limit.
type TimeoutError struct {
	What      string
	Limit     time.Duration
	LimitName string
	Last      string // the last status
}

func (e *TimeoutError) Error() string {
	s := fmt.Sprintf("timed out after %s waiting until %s", e.Limit, e.What)
	if e.Last != "" {
		s += " (" + e.Last + ")"
	}
	return s
}

// Fix names the configuration field of the limit, if there is one.
func (e *TimeoutError) Fix() []string {
	if e.LimitName == "" {
		return nil
	}
	return []string{fmt.Sprintf("if the machine is only slow, raise %s (now %s) and run the same command again", e.LimitName, e.Limit)}
}

// Code returns faults.CodeTimeout.
func (e *TimeoutError) Code() faults.Code { return faults.CodeTimeout }

// For blocks until the condition is met, and returns nil then. Otherwise it
// returns the error of Check, the cause of the end of ctx, or a *TimeoutError
// after limit; a limit of zero means none.
func For(ctx context.Context, limit time.Duration, c Condition) error {
	began := time.Now()
	timed, cancel := c.limited(ctx, limit)
	defer cancel()
	events := c.Wake != nil
	pause, reported, last, peeked := shortest, "", "", false
	for {
		met, status, err := c.Check(timed)
		if met && err == nil {
			return nil
		}
		if timed.Err() != nil {
			return ended(ctx, limit, c, last)
		}
		if err != nil {
			return err
		}
		if status != "" {
			last = status
		}
		if text := describe(c.What, last); text != reported && time.Since(began) >= quiet {
			workflow.Report(ctx, text)
			reported = text
		}
		next := pause
		if events {
			next = safety
			if reported == "" { // one check in time to report
				next = max(quiet-time.Since(began), shortest)
			}
		}
		peeked = c.pause(timed, next, peeked)
		if timed.Err() != nil {
			return ended(ctx, limit, c, last)
		}
		most := longest
		if c.Remote {
			most = min(max(longest, time.Since(began)/remoteShare), longestRemote)
		}
		pause = min(pause*3/2, most)
	}
}

// pause blocks until the next check is due: after limit, at an event, or when
// Peek returns true. It reports whether Peek did. It does not call Peek if Peek
// caused the last check.
func (c *Condition) pause(ctx context.Context, limit time.Duration, peeked bool) bool {
	over := time.After(limit)
	var peek <-chan time.Time
	if c.Peek != nil && !peeked {
		interval := peekInterval
		if c.Remote {
			interval = max(interval, limit/(longest/peekInterval))
		}
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		peek = ticker.C
	}
	for {
		select {
		case <-ctx.Done():
			return false
		case _, open := <-c.Wake:
			if open {
				return false
			}
			c.Wake = nil
		case <-over:
			return false
		case <-peek:
			if c.Peek(ctx) {
				return true
			}
		}
	}
}

func (c Condition) limited(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if limit > 0 && c.Progress != nil {
		return c.untilStalled(ctx, limit)
	}
	if limit > 0 {
		return context.WithTimeout(ctx, limit)
	}
	return context.WithCancel(ctx)
}

// ended returns why a wait ended although its condition is not met.
func ended(ctx context.Context, limit time.Duration, c Condition, last string) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return &TimeoutError{What: c.What, Limit: limit, LimitName: c.LimitName, Last: last}
}

// errElsewhere is the cause of the end of the other waits after a final error.
var errElsewhere = errors.New("another condition failed")

// All waits for all conditions concurrently, with one limit. An error of a
// Check ends all waits at once. All returns these errors joined or, if there
// are none, the timeouts joined.
func All(parent context.Context, limit time.Duration, conditions ...Condition) error {
	ctx, stop := context.WithCancelCause(parent)
	defer stop(nil)
	results := make(chan error, len(conditions))
	for _, c := range conditions {
		go func() { results <- For(ctx, limit, c) }()
	}
	var late, final []error
	var stopped error
	for range conditions {
		err := <-results
		var timeout *TimeoutError
		switch {
		case err == nil || errors.Is(err, errElsewhere):
		case parent.Err() != nil && errors.Is(err, context.Cause(parent)):
			stopped = err
		case errors.As(err, &timeout):
			late = append(late, err)
		default:
			final = append(final, err)
			stop(errElsewhere)
		}
	}
	switch {
	case len(final) > 0:
		return errors.Join(final...)
	case stopped != nil:
		return stopped
	}
	return errors.Join(late...)
}

func describe(what, status string) string {
	if status == "" {
		return "waiting until " + what
	}
	return "waiting until " + what + ": " + status
}
