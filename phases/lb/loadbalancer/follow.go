package loadbalancer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/jobstatus"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/lbfiles"
)

// Follower keeps the list of a balancer's servers that of the cluster.
type Follower struct {
	// APIs are ways to the cluster, in the order in which they are asked: a
	// balancer whose list is out of date must not be the only one.
	APIs func(known []lbfiles.Server) []kube.API
	// Current are the servers that the balancer has now.
	Current func(context.Context) ([]lbfiles.Server, error)
	// Apply gives the balancer another list, which is never empty.
	Apply func(context.Context, []lbfiles.Server) error
	// Tick is how often the cluster is asked where no event reports a
	// change.
	Tick time.Duration
	// Report gets a line for each thing of interest.
	Report func(kind workflow.Kind, text string)
	// Outdated, if set, reports whether the balancer's files must be written although the list is right.
	Outdated func(context.Context) bool
	// Linger is how long a server stays in the list after it has left the cluster's. One that restarts
	// or stalls leaves it too, and after a reload HAProxy no longer checks the server's connections.
	Linger time.Duration
	// Own is the API server of the balancer's host, zero if it has none. It never leaves the list: if etcd has split, the
	// list may come from the other side, and no server of it would be left to correct it.
	Own lbfiles.Server

	last    string                       // the last line that was reported
	missing map[netip.AddrPort]time.Time // since when servers linger
}

// Once makes the list right once. It says whether it had to be changed; while
// the cluster does not answer, or lists no server, the list stays and Once
// returns the error.
func (f *Follower) Once(ctx context.Context) (changed bool, err error) {
	current, err := f.Current(ctx)
	if err != nil {
		return false, err
	}
	wanted, err := f.ask(ctx, current)
	if err != nil {
		return false, err
	}
	switch wanted = f.withLingering(current, f.withOwn(wanted)); {
	case !slices.Equal(current, wanted):
		f.report(workflow.Progress, describe(current, wanted))
	case f.Outdated != nil && f.Outdated(ctx):
		f.report(workflow.Progress, "updating the files of an earlier hactl")
	default:
		return false, nil
	}
	if err := f.Apply(ctx, wanted); err != nil {
		return false, err
	}
	return true, nil
}

// withOwn adds Own, unless another server has its address or its name.
func (f *Follower) withOwn(listed []lbfiles.Server) []lbfiles.Server {
	isOwn := func(s lbfiles.Server) bool { return s.Address == f.Own.Address }
	if !f.Own.Address.IsValid() || slices.ContainsFunc(listed, isOwn) {
		return listed
	}
	if longer, err := lbfiles.Sort(append(slices.Clip(listed), f.Own)); err == nil {
		return longer
	}
	return listed
}

// withLingering adds the current servers that have left only lately, unless another has taken their name.
func (f *Follower) withLingering(current, listed []lbfiles.Server) []lbfiles.Server {
	before := f.missing
	f.missing = map[netip.AddrPort]time.Time{}
	for _, s := range current {
		since := cmp.Or(before[s.Address], time.Now())
		if time.Since(since) >= f.Linger || slices.ContainsFunc(listed, func(l lbfiles.Server) bool { return l.Address == s.Address }) {
			continue
		}
		if longer, err := lbfiles.Sort(append(slices.Clip(listed), s)); err == nil {
			listed, f.missing[s.Address] = longer, since
		}
	}
	return listed
}

// nextLeave returns a channel that fires when a lingering server is due, nil if there is none.
func (f *Follower) nextLeave() <-chan time.Time {
	if len(f.missing) == 0 {
		return nil
	}
	first := slices.MinFunc(slices.Collect(maps.Values(f.missing)), time.Time.Compare)
	return time.After(max(f.Linger-time.Since(first), time.Second)) // the cluster may not answer then
}

// ask asks one way to the cluster after another.
func (f *Follower) ask(ctx context.Context, current []lbfiles.Server) ([]lbfiles.Server, error) {
	var first error
	for _, api := range f.APIs(current) {
		list, err := Servers(ctx, api, current)
		if err == nil {
			return list, nil
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if first == nil {
			first = err
		}
		if !kube.Unreachable(err) {
			return nil, err // an answer: another server says the same
		}
	}
	return nil, first
}

// Run keeps the list up to date until ctx ends, and then returns nil. It
// reports failures and tries again, because it runs unattended.
func (f *Follower) Run(ctx context.Context) error {
	current, err := f.Current(ctx)
	if err != nil {
		return err
	}
	var wake <-chan struct{}
	if apis := f.APIs(current); len(apis) > 0 {
		if wake, err = apis[0].Watch(ctx, slice()); err != nil {
			return err
		}
	}
	tick := time.NewTicker(f.Tick)
	defer tick.Stop()
	for {
		changed, err := f.Once(ctx)
		jobstatus.Note(ctx, ownFailure(err))
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil:
			f.report(workflow.Warning, "the list is unchanged: "+err.Error())
		case changed:
			f.report(workflow.Progress, "the balancer has the new list")
		default:
			f.report(workflow.Progress, "the list matches the cluster")
		}
		select {
		case <-ctx.Done():
			return nil
		case _, open := <-wake:
			if !open {
				wake = nil
			}
		case <-tick.C:
		case <-f.nextLeave():
		}
	}
}

// ownFailure returns nil for an error that is not the follower's: the cluster does not answer, another
// hactl is at work, or the user has taken the file over.
func ownFailure(err error) error {
	_, waited := errors.AsType[*wait.TimeoutError](err)
	_, locked := errors.AsType[*host.LockedError](err)
	fault, isFault := errors.AsType[*faults.Fault](err)
	switch {
	case isFault && fault.Code() == faults.CodeUnsafe:
		return nil
	case isFault: // the program has refused the list, even if a connection or a wait has shown that
		return err
	case waited, locked, kube.Temporary(err), errors.Is(err, ErrNoServers):
		return nil
	}
	return err
}

// report leaves out a line that repeats the last one: a log line for each tick
// does not help anyone.
func (f *Follower) report(kind workflow.Kind, text string) {
	if text != f.last {
		f.last = text
		f.Report(kind, text)
	}
}

// describe says which servers come and go.
func describe(current, wanted []lbfiles.Server) string {
	var parts []string
	for _, s := range wanted {
		if !slices.Contains(current, s) {
			parts = append(parts, "+"+s.String())
		}
	}
	for _, s := range current {
		if !slices.Contains(wanted, s) {
			parts = append(parts, "-"+s.String())
		}
	}
	return fmt.Sprintf("%d control planes: %s", len(wanted), strings.Join(parts, " "))
}
