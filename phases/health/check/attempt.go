package check

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// The first try of a path is short, because a lost packet should not cost much. Each later one
	// gets twice as long, so that a slow path is not taken for a broken one.
	firstTry   = time.Second
	longestTry = 8 * time.Second
	tryPause   = 250 * time.Millisecond
	mostTries  = 64 // at once
)

// attempt tries a path.
type attempt struct {
	Path
	try func(context.Context) error
}

// notTried ends the tries of a path, which then has that state.
type notTried struct {
	state State
	why   string
}

func (e *notTried) Error() string { return e.why }

// tryAll repeats the attempts until each has worked once, or none has for the limit. Each gets
// at least two tries.
func tryAll(ctx context.Context, limit time.Duration, attempts []attempt) []Path {
	paths, pending := make([]Path, len(attempts)), make([]int, len(attempts))
	for i, a := range attempts {
		paths[i], pending[i] = a.with(Unchecked, "interrupted"), i
	}
	began := time.Now()
	deadline := began.Add(limit)
	for allowed := firstTry; ctx.Err() == nil; allowed = min(2*allowed, longestTry, max(time.Until(deadline), 2*firstTry)) {
		var group errgroup.Group
		group.SetLimit(mostTries)
		for _, i := range pending {
			group.Go(func() error {
				paths[i] = attempts[i].once(ctx, allowed)
				return nil
			})
		}
		_ = group.Wait()
		before := len(pending)
		pending = slices.DeleteFunc(pending, func(i int) bool { return paths[i].State != Broken })
		if len(pending) < before && allowed > firstTry {
			deadline = time.Now().Add(limit)
		}
		if len(pending) == 0 || allowed > firstTry && time.Now().After(deadline) {
			break
		}
		if time.Since(began) > 2*firstTry {
			workflow.Report(ctx, "trying again: "+describe(paths[pending[0]]))
		}
		select {
		case <-ctx.Done():
		case <-time.After(tryPause):
		}
	}
	return paths
}

func (a attempt) once(ctx context.Context, limit time.Duration) Path {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := a.try(ctx)
	if skipped, is := errors.AsType[*notTried](err); is {
		return a.with(skipped.state, textfile.Foreign(skipped.why))
	}
	if err != nil {
		return a.with(Broken, textfile.Foreign(err.Error()))
	}
	return a.with(Works, "")
}

// awaitServiceRules gives this node's proxy a moment to write the rules of a Service, and reports whether they work. A
// connection from before them never succeeds, and would hold up a whole round of tries, so these connections overlap.
func awaitServiceRules(ctx context.Context, dial apiprobe.Dial, service netip.AddrPort) bool {
	const limit, pause = 5 * time.Second, 100 * time.Millisecond
	ctx, end := context.WithTimeout(ctx, limit)
	defer end()
	var dialing sync.WaitGroup
	var connected atomic.Bool
	for ctx.Err() == nil {
		dialing.Go(func() {
			conn, err := dial(ctx, "tcp", service.String())
			if err == nil {
				connected.Store(true)
				end()
				_ = conn.Close()
			}
		})
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
	dialing.Wait()
	return connected.Load()
}
