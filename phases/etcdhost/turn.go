package etcdhost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/quorum"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/wait"
)

// noticeLimit is how long a kubelet may take to stop a pod whose manifest has changed: it reads
// the files every 20 s, and the pod has 30 s to exit.
const noticeLimit = time.Minute

// putInTurn is put. If that restarts a member that others rely on, it first waits until no other
// host does the same, and returns only when the member works again.
func (t *Task) putInTurn(ctx context.Context, in etcd.Initial) error {
	put := func(ctx context.Context) error { return t.put(ctx, in) }
	return t.inTurn(ctx, put, func(ctx context.Context, cluster etcd.Cluster) error { return t.restart(ctx, cluster, in) })
}

// RestartInTurn calls restart when etcd can do without this host's member, and returns when the
// member works again.
func (t *Task) RestartInTurn(ctx context.Context, restart func(context.Context) error) error {
	cycle := func(ctx context.Context) error {
		if err := restart(ctx); err != nil {
			return err
		}
		return waitHealthy(ctx, t)
	}
	return t.inTurn(ctx, cycle, func(ctx context.Context, _ etcd.Cluster) error { return cycle(ctx) })
}

// inTurn calls alone if no other member relies on this host's, and otherwise locked.
func (t *Task) inTurn(ctx context.Context, alone func(context.Context) error, locked func(context.Context, etcd.Cluster) error) error {
	data, err := t.Data(ctx)
	if err != nil {
		return err
	}
	if data == nil || t.Imagined || t.Lock == nil {
		return alone(ctx)
	}
	cluster, hangUp, err := t.dial(ctx, append([]string{t.ClientURL()}, t.Endpoints...))
	if err != nil {
		return err
	}
	defer func() { _ = hangUp() }()
	r, _ := etcd.AwaitHealth(ctx, cluster) // a member that is down is started at once
	if voters, _ := r.Voters(); voters < 2 || !r.Answers(data.Member) || !r.HasQuorum() {
		return alone(ctx)
	}
	phases.Report(ctx, "waiting until no other host restarts its member")
	held, release, err := t.Lock(ctx, etcd.Endpoints(etcd.Others(r.Members, 0)))
	if err != nil {
		return err
	}
	defer release()
	if err = t.awaitOthers(held, cluster, data.Member); err == nil {
		_ = cluster.MoveLeader(held, data.Member, 0) // otherwise the others elect one
		err = locked(held, cluster)
	}
	if err != nil {
		return cmp.Or(context.Cause(held), err)
	}
	return nil
}

// awaitOthers returns when etcd can do without a member. The previous holder of the lock may have
// been killed while its own was down.
func (t *Task) awaitOthers(ctx context.Context, cluster etcd.Cluster, id uint64) error {
	err := wait.For(ctx, t.Timeouts.Etcd, wait.Condition{
		What: "the other members have a quorum",
		Check: func(ctx context.Context) (bool, string, error) {
			r, err := cluster.Health(ctx)
			if err != nil {
				return false, err.Error(), nil
			}
			all, healthy := r.Voters()
			// Two members never have one to spare.
			spare := healthy == all || quorum.Judge(r, nil, quorum.WithID(id), func() bool { return false }) == quorum.Spare
			return spare, fmt.Sprintf("%d of %d voting members answer", healthy, all), nil
		},
	})
	var late *wait.TimeoutError
	if errors.As(err, &late) {
		return phases.CodeUnsafe.Fault("restarting this host's member would cost etcd its quorum", err,
			"start or remove the members that are down: hactl etcd status", "then run the same command again")
	}
	return err
}

func (t *Task) restart(ctx context.Context, cluster etcd.Cluster, in etcd.Initial) error {
	if err := t.put(ctx, in); err != nil {
		return err
	}
	if t.Runtime == StaticPod {
		stopped := func(ctx context.Context) bool { return cluster.Serves(ctx, t.ClientURL()) != nil }
		// After the limit, the restart was too short to see, or the kubelet needed none.
		_ = wait.For(ctx, noticeLimit, wait.Condition{
			What: "the kubelet stops the old pod", Peek: stopped,
			Check: func(ctx context.Context) (bool, string, error) { return stopped(ctx), "", nil },
		})
	}
	return waitHealthy(ctx, t)
}
