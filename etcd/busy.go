package etcd

import (
	"context"
	"errors"
	"slices"
	"time"
)

const (
	// busyLimit is how long AwaitHealth keeps asking, and busyPause its time between two attempts.
	busyLimit = 10 * time.Second
	busyPause = 250 * time.Millisecond
	// silence is how long a failed attempt takes if nobody answers. A refusal comes sooner.
	silence = healthLimit * 9 / 10
)

// Reporter is the part of a Cluster that reports its health.
type Reporter interface {
	Health(context.Context) (Report, error)
}

// AwaitHealth is c.Health for a caller that would fail, or skip a guard, without a report. If no
// member answers in time, their machines or this one may only be busy. It then asks for ten seconds,
// or until all members answer, so that the first one to come back does not look like the only one.
func AwaitHealth(ctx context.Context, c Reporter) (Report, error) {
	began := time.Now()
	r, err := c.Health(ctx)
	if !errors.Is(err, ErrUnreachable) && !errors.Is(err, ErrNoQuorum) || time.Since(began) < silence {
		return r, err
	}
	return awaitAll(ctx, c, began, r, err)
}

// ConfirmHealth is AwaitHealth for a caller that would remove a silent member, or let one stop
// because others are silent. It also asks again if only some members have not answered in time.
func ConfirmHealth(ctx context.Context, c Reporter) (Report, error) {
	began := time.Now()
	r, err := c.Health(ctx)
	if err != nil && !errors.Is(err, ErrUnreachable) && !errors.Is(err, ErrNoQuorum) || time.Since(began) < silence {
		return r, err
	}
	return awaitAll(ctx, c, began, r, err)
}

// awaitAll replaces a report until all members answer, or busyLimit has passed.
func awaitAll(ctx context.Context, c Reporter, began time.Time, r Report, err error) (Report, error) {
	missing := func(m MemberHealth) bool { return m.Err != nil && m.Started() }
	for (err != nil || slices.ContainsFunc(r.Members, missing)) && time.Since(began) < busyLimit {
		select {
		case <-time.After(busyPause):
		case <-ctx.Done():
			return r, context.Cause(ctx)
		}
		r, err = c.Health(ctx)
	}
	return r, err
}
