package etcdmaintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

func observeSizes(ctx context.Context, t *Task) (workflow.State, error) {
	if t.finished {
		return workflow.Done, nil
	}
	r, err := etcd.AwaitHealth(ctx, t.Etcd)
	_, found := t.next(r)
	return workflow.DoneIf(!found, err)
}

// small is the size of a database that etcd defragments within half a second. To move the
// leadership would then cost more: etcd loses writes that arrive in that moment.
const small = 32 << 20

// defragment defragments the members that gain from it. Each of them answers nobody
// meanwhile, so the leader comes last, and another member takes over if that takes long.
func defragment(ctx context.Context, t *Task) error {
	if t.Turn != nil && !t.full { // a full etcd cannot store who has the turn
		if turn := t.Turn(ctx); turn.API == nil {
			workflow.Report(ctx, "no API server answers, so other nodes do not wait for this one")
		} else if held, end, err := turn.Hold(ctx); err != nil {
			return err
		} else {
			defer end()
			ctx = held
		}
	}
	for {
		r, err := t.inSync(ctx)
		if err != nil {
			return err
		}
		m, found := t.next(r)
		if !found {
			t.finished = true
			return nil
		}
		if err := cmp.Or(t.checkSpace(ctx, r), t.checkProbes(ctx, r)); err != nil {
			return err
		}
		if m.Leader && live(r) > small {
			err := t.Etcd.MoveLeader(ctx, m.ID, 0)
			if err == nil {
				continue // it is a follower now
			}
			if !errors.Is(err, etcd.ErrLastVoter) {
				return err
			}
		}
		if err := t.pause(ctx, m, t.expected(r)); err != nil {
			return err
		}
		t.defragmented[m.ID] = true
	}
}

// next returns the next member to defragment, false if there is none. The leader is the
// last one.
func (t *Task) next(r etcd.Report) (next etcd.MemberHealth, found bool) {
	live := live(r)
	for _, m := range r.Members {
		if m.Err != nil || m.Learner || t.defragmented[m.ID] || !t.Force && !t.full && float64(m.Size-live) < worthwhile*float64(m.Size) {
			continue
		}
		if !found || next.Leader {
			next, found = m, true
		}
	}
	return next, found
}

// live returns how many bytes the data of a member needs. All voting members have the same
// data, and the lowest number is right: see etcd.Upkeep.
func live(r etcd.Report) int64 {
	var least int64
	for _, m := range r.Members {
		if m.Err == nil && !m.Learner && (least == 0 || m.InUse < least) {
			least = m.InUse
		}
	}
	return least
}

// inSync waits until all members that answer are in sync and the cluster can do without
// one of them.
func (t *Task) inSync(ctx context.Context) (r etcd.Report, err error) {
	var risk error
	var least atomic.Uint64 // the smallest lag of the slowest member so far
	err = wait.For(ctx, t.Limit, wait.Condition{
		What: "all members of etcd are in sync",
		Progress: func(context.Context) string {
			if lag := least.Load(); lag > 0 {
				return fmt.Sprintf("%d entries are left", lag)
			}
			return ""
		},
		Check: func(ctx context.Context) (bool, string, error) {
			if r, err = t.Etcd.Health(ctx); err != nil {
				return false, err.Error(), ignoreTransient(err)
			}
			if risk = t.mayPause(membership.Pause(r, defragments)); risk != nil {
				return false, risk.Error(), nil
			}
			for _, m := range r.Members {
				if m.Err == nil && m.Lag > muchLag {
					least.Store(min(cmp.Or(least.Load(), m.Lag), m.Lag))
					return false, fmt.Sprintf("%s is %d entries behind", m.Title(), m.Lag), nil
				}
			}
			return true, "", nil
		},
	})
	var late *wait.TimeoutError
	if errors.As(err, &late) && risk != nil {
		err = risk
	}
	return r, err
}

func ignoreTransient(err error) error {
	if etcd.Transient(err) {
		return nil
	}
	return err
}
