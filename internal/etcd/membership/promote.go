package membership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// pollInterval is how often hactl checks whether a member has started and may
// vote: other machines wait for that, and no event reports it. A member often
// serves no clients for its first seconds (phases/etcd/member/DESIGN.md).
const pollInterval = 100 * time.Millisecond

// Promote gives the member its vote as soon as it is in sync, and reports how
// many failures etcd tolerates then. It returns how many members voted before,
// or zero if this one did already.
func (j *Join) Promote(ctx context.Context, id uint64) (before int, err error) {
	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	err = wait.For(ctx, j.own.Timeouts.Etcd, wait.Condition{
		What: "this " + j.own.Words.Machine + "'s etcd member is in sync and votes", LimitName: limitEtcd,
		Wake: ticks(asking, pollInterval), Progress: j.own.progress(),
		Check: func(ctx context.Context) (bool, string, error) {
			asked := time.Now()
			all, err := j.tryPromote(ctx, id)
			before = max(before, all)
			j.stuck.observe(ctx, asked, err)
			if errors.Is(err, errSilent) {
				return false, errSilent.Error(), j.own.crashed(ctx)
			}
			if errors.Is(err, etcd.ErrNotReady) || etcd.Transient(err) {
				return false, err.Error(), j.own.crashed(ctx)
			}
			return err == nil, "", err
		},
	})
	var late *wait.TimeoutError
	switch {
	case errors.Is(err, etcd.ErrNotFound):
		return 0, j.own.Words.lostMember(err)
	case errors.As(err, &late):
		return 0, j.own.Words.notInSync(late)
	case err != nil || before == 0:
		return 0, err
	}
	return before, j.reportVote(ctx, before)
}

// tryPromote returns how many members voted before it asked for one more, zero
// if the member votes already. A member that does not answer is not promoted:
// etcd decides by its last known state, and a cluster of one member loses its
// quorum if the second one is down.
func (j *Join) tryPromote(ctx context.Context, id uint64) (int, error) {
	members, err := j.cluster.Members(ctx)
	if err != nil {
		return 0, err
	}
	own, err := etcd.Find(members, id)
	if err != nil || !own.Learner {
		return 0, err
	}
	if err := j.cluster.Serves(ctx, j.own.ClientURL()); errors.Is(err, etcd.ErrUnreachable) {
		return 0, fmt.Errorf("%w: %w: %w", etcd.ErrNotReady, errSilent, err)
	} else if err != nil {
		return 0, err
	}
	return etcd.Voters(members), j.cluster.Promote(ctx, id)
}

// reportVote reports how many failures etcd tolerates with the new vote.
func (j *Join) reportVote(ctx context.Context, before int) error {
	workflow.Report(ctx, etcd.DescribeChange(before, before+1))
	members, err := j.cluster.Members(ctx)
	if etcd.Transient(err) {
		return nil // only the warning needs them
	}
	n := etcd.Voters(members)
	if n%2 == 0 && n == len(members) && err == nil {
		workflow.WarnAs(ctx, nodeinfo.WarnEvenMembers, fmt.Sprintf(
			"etcd has %d voting members: an even number tolerates no more failures than one fewer (%d); add one more %s",
			n, etcd.Tolerance(n), j.own.Words.Peer))
	}
	return err
}

// ticks sends at each interval until ctx ends.
func ticks(ctx context.Context, interval time.Duration) <-chan struct{} {
	out := make(chan struct{})
	go func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			select {
			case <-ctx.Done():
				return
			case out <- struct{}{}:
			}
		}
	}()
	return out
}

// stuckAfter is how long a learner that has started may serve no clients before
// it is restarted. Normally it takes a fifth of that.
const stuckAfter = 250 * time.Millisecond

// errSilent says that this node's member does not serve clients.
var errSilent = errors.New("it does not serve clients yet")

// stuckLearner restarts a learner that waits for the answer to a request that
// came with its first snapshot (phases/etcd/member/DESIGN.md). It does so once.
type stuckLearner struct {
	restart func(context.Context) error // nil: never
	// hasData says whether the snapshot has arrived. It takes long if the database is large,
	// and a restart would discard what has arrived.
	hasData func(context.Context) bool
	since   time.Time
	done    bool
}

// observe takes the error of the last try to promote the member, and when that try began.
func (n *stuckLearner) observe(ctx context.Context, asked time.Time, err error) {
	if !errors.Is(err, errSilent) {
		n.since = time.Time{}
		return
	}
	if n.since.IsZero() {
		n.since = asked
	}
	if time.Since(n.since) >= stuckAfter && !n.done && n.restart != nil && n.hasData(ctx) {
		n.done = true
		workflow.Report(ctx, "etcd does not serve clients yet: restarting it now that it has the data")
		if err := n.restart(ctx); err != nil {
			workflow.Report(ctx, "could not restart etcd: "+err.Error()) // it serves them later
		}
	}
}
