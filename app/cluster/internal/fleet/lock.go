package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/app/cluster/internal/advice"
	"github.com/hactl/hactl/app/cluster/internal/failure"
	"github.com/hactl/hactl/app/cluster/internal/remote"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
)

const heartbeat = nodeinfo.HeartbeatLimit / 6

// Lock keeps other operators out. It consists of a hactl node hold on each control plane that
// answers, so it works without a cluster, and ends by itself if this process dies.
// It is not safe for concurrent use.
type Lock struct {
	fleet  *Fleet
	holder string
	needed int
	fix    string
	holds  map[string]*hold
}

// NewLock returns a lock that needs a number of control planes. Holder names this run uniquely.
// Fix is the advice for when too few of them answer.
func (f *Fleet) NewLock(holder string, needed int, fix string) *Lock {
	return &Lock{fleet: f, holder: holder, needed: needed, fix: fix, holds: map[string]*hold{}}
}

// Acquire takes the lock, or those parts of it that a reboot or a lost connection has ended.
// All operators take them in the order of the hosts' names, so that one of them wins.
func (l *Lock) Acquire(ctx context.Context) error {
	maps.DeleteFunc(l.holds, func(_ string, h *hold) bool { return h.running.Err() != nil })
	missing := maps.Clone(l.fleet.Silent)
	for _, h := range l.fleet.Hosts {
		if h.Role != spec.ControlPlane || l.holds[h.Name] != nil {
			continue
		}
		err := Retry(ctx, 2*nodeinfo.HeartbeatLimit, func() (bool, error) {
			err := l.take(ctx, h)
			// After a lost connection, this run's earlier hold lasts until it misses its heartbeats.
			return l.heldFor(h.Name, err) || errors.Is(err, remote.ErrDisconnected), err
		})
		for other := range l.holds {
			if other != h.Name && l.heldFor(other, err) {
				return failure.On(h.Name, phases.CodeUnsafe.Fault("it is the same machine as "+other, nil, advice.SameMachine()...))
			}
		}
		if ctx.Err() != nil || Exit(err).Reason == nodeinfo.ReasonHeld {
			return cmp.Or(context.Cause(ctx), failure.On(h.Name, err))
		}
		if err != nil {
			missing[h.Name] = err
		}
	}
	if len(l.holds) >= l.needed {
		return nil
	}
	return l.tooFew(missing)
}

// tooFew names the errors of hosts that answer first: those hosts are not gone.
func (l *Lock) tooFew(missing map[string]error) error {
	var silent []error
	var refusals failure.List
	for _, name := range l.fleet.planes {
		if err := missing[name]; IsSilence(err) {
			silent = append(silent, failure.On(name, err))
		} else {
			refusals.Add(name, err)
		}
	}
	if err := refusals.Err(); err != nil {
		return err
	}
	what := fmt.Sprintf("too few control planes answer: %d of the %d that are needed", len(l.holds), l.needed)
	return phases.CodeUnsafe.Fault(what, errors.Join(silent...),
		"bring them back", "if they are only slow, raise ConnectTimeout in your SSH configuration", l.fix)
}

func (l *Lock) label(host string) string { return l.holder + " [" + host + "]" }

// heldFor reports whether err says that this run has the lock, under the name of that host.
func (l *Lock) heldFor(host string, err error) bool {
	return Exit(err).Reason == nodeinfo.ReasonHeld && strings.Contains(err.Error(), l.label(host))
}

// Intact reports whether no part of the lock has ended since Acquire.
func (l *Lock) Intact() bool {
	for _, h := range l.holds {
		if h.running.Err() != nil {
			return false
		}
	}
	return true
}

// Release ends the lock.
func (l *Lock) Release() {
	Each(slices.Collect(maps.Values(l.holds)), (*hold).release)
}

// hold is one running hactl node hold.
type hold struct {
	input   *io.PipeWriter
	running context.Context // its cause says why the command has ended
	end     context.CancelCauseFunc
}

func (l *Lock) take(ctx context.Context, host *Host) error {
	beats, input := io.Pipe()
	h := &hold{input: input}
	h.running, h.end = context.WithCancelCause(context.WithoutCancel(ctx))
	held := make(chan struct{})
	confirm := sync.OnceFunc(func() { close(held) })
	call := Call{Argv: []string{"hactl", "node", "hold", "--holder", l.label(host.Name)}, Stdin: beats}
	call.Events = func(e Event) {
		if e.Kind == phases.Finished {
			confirm()
		}
	}
	go func() {
		_, err := host.Run(h.running, call)
		_ = input.Close()
		h.end(cmp.Or(err, remote.ErrDisconnected))
	}()
	select {
	case <-held:
		l.holds[host.Name] = h
		go h.beat()
		return nil
	case <-ctx.Done():
		h.release()
	case <-time.After(queryTimeout):
		h.end(remote.ErrSilent)
	case <-h.running.Done():
	}
	return context.Cause(h.running)
}

func (h *hold) beat() {
	for {
		select {
		case <-h.running.Done():
			return
		case <-time.After(heartbeat):
			_, _ = h.input.Write([]byte{'\n'}) // fails only after the end
		}
	}
}

// release waits for the command's end, so that the next run finds the lock free.
func (h *hold) release() {
	_ = h.input.Close()
	select {
	case <-h.running.Done():
	case <-time.After(cleanupTimeout):
		h.end(nil)
	}
}
