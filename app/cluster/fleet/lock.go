package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/remote"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// Lock keeps other operators out. It consists of a hactl node hold on each control plane that
// answers, so it works without a cluster, and ends by itself if this process dies.
type Lock struct {
	fleet  *Fleet
	holder string
	needed int
	fixes  Advisor

	mu    sync.Mutex
	holds map[string]*hold
}

// Advisor returns the fixes for a lock that lacks the silent control planes.
type Advisor func(ctx context.Context, silent []string) []string

// NewLock returns a lock that needs a number of control planes. Holder names this run uniquely.
func (f *Fleet) NewLock(holder string, needed int, fixes Advisor) *Lock {
	return &Lock{fleet: f, holder: holder, needed: needed, fixes: fixes, holds: map[string]*hold{}}
}

// Hold takes the lock, and calls work behind a fence: no host accepts its changes once another run has changed the
// cluster. The context of work then ends, and Hold returns an error that is ErrOvertaken, whatever work returns.
func (l *Lock) Hold(ctx context.Context, work func(context.Context) error) error {
	defer l.release()
	f := newFence(l)
	for range maxRounds {
		if err := l.acquire(ctx); err != nil {
			return err
		}
		// Without the lock, a record may be that of a run which is still changing the cluster.
		f.findRecords(ctx)
		if !l.forgetLapsed() {
			return f.guard(ctx, work)
		}
	}
	return unconfirmed(errBreaking)
}

func (l *Lock) acquire(ctx context.Context) error {
	missing, err := l.takeMissing(ctx, l.fleet.Hosts)
	if err != nil {
		return err
	}
	if len(l.held()) < l.needed {
		return l.tooFew(ctx, missing)
	}
	return nil
}

// takeMissing takes the lock on those of the hosts that lack it, and returns why it could not on some. Another
// operator's lock is an error. All operators take them in the order of the hosts' names, so that one of them wins.
func (l *Lock) takeMissing(ctx context.Context, hosts []*Host) (missing map[string]error, _ error) {
	missing = maps.Clone(l.fleet.Silent)
	held := l.held()
	for _, h := range hosts {
		if h.Role != spec.ControlPlane || slices.Contains(held, h.Name) {
			continue
		}
		err := Retry(ctx, 2*nodeinfo.HeartbeatLimit, func() (bool, error) {
			err := l.take(ctx, h)
			// After a lost connection, this run's earlier hold lasts until it misses its heartbeats.
			return l.heldFor(h.Name, err) || errors.Is(err, remote.ErrDisconnected), err
		})
		for _, other := range l.held() {
			if other != h.Name && l.heldFor(other, err) {
				return nil, failure.On(h.Name, faults.CodeUnsafe.Fault("it is the same machine as "+other, nil, advice.SameMachine()...))
			}
		}
		if ctx.Err() != nil || Exit(err).Reason == nodeinfo.ReasonHeld {
			return nil, cmp.Or(context.Cause(ctx), failure.On(h.Name, err))
		}
		if err != nil {
			missing[h.Name] = err
		}
	}
	return missing, nil
}

// tooFew names the errors of hosts that answer first: those hosts are not gone.
func (l *Lock) tooFew(ctx context.Context, missing map[string]error) error {
	var silent []error
	var names []string
	var refusals failure.List
	for _, name := range l.fleet.planes {
		if err := missing[name]; IsSilence(err) {
			silent = append(silent, failure.On(name, err))
			names = append(names, name)
		} else {
			refusals.Add(name, err)
		}
	}
	if err := refusals.Err(); err != nil {
		return err
	}
	what := fmt.Sprintf("too few control planes answer: %d of the %d that are needed", len(l.held()), l.needed)
	return faults.CodeUnsafe.Fault(what, errors.Join(silent...), l.fixes(ctx, names)...)
}

func (l *Lock) label(host string) string { return l.holder + " [" + host + "]" }

// heldFor reports whether err says that this run has the lock, under the name of that host.
func (l *Lock) heldFor(host string, err error) bool {
	return Exit(err).Reason == nodeinfo.ReasonHeld && strings.Contains(err.Error(), l.label(host))
}

func (l *Lock) take(ctx context.Context, host *Host) error {
	h, err := startHold(ctx, host, l.label(host.Name))
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.holds[host.Name] = h
	return nil
}

// held returns the hosts on which the lock was taken. Some of these parts may have lapsed.
func (l *Lock) held() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Sorted(maps.Keys(l.holds))
}

// forgetLapsed reports whether a part of the lock may have ended since the last call.
func (l *Lock) forgetLapsed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := len(l.holds)
	maps.DeleteFunc(l.holds, func(_ string, h *hold) bool { return h.hasLapsed() })
	return len(l.holds) < before
}

func (l *Lock) release() {
	l.mu.Lock()
	holds := slices.Collect(maps.Values(l.holds))
	clear(l.holds)
	l.mu.Unlock()
	Each(holds, (*hold).release)
}
