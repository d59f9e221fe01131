package etcdhost

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/outage"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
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
	seen := outage.Confirm(ctx, cluster)
	picture := t.picture(seen, data.Member)
	mayVote := func(m survival.Member) bool { return m.Host == t.Name && m.State != survival.Down }
	servesNobody := !slices.ContainsFunc(picture.Members, mayVote) || picture.Has(survival.Quorum) == survival.No
	if voters, _ := seen.Report.Voters(); voters == 1 || servesNobody {
		return alone(ctx)
	}
	if picture.Has(survival.Quorum) != survival.Yes { // without one, the lock cannot be had
		if err := t.awaitOthers(ctx, cluster, data.Member); err != nil {
			return err
		}
	}
	endpoints := etcd.Endpoints(etcd.Others(seen.Report.Members, 0))
	if len(endpoints) == 0 {
		endpoints = []string{t.ClientURL()}
	}
	workflow.Report(ctx, "waiting until no other host restarts its member")
	held, release, err := t.Lock(ctx, endpoints)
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

// picture takes this host's member for dead if no member at all answers for ten seconds, so that a cluster
// which is down can be started.
func (t *Task) picture(seen outage.Etcd, id uint64) survival.Picture {
	isOwn := func(m etcd.Member) bool { return m.ID == id }
	return seen.PictureOn(t.Name, isOwn, func() bool { return errors.Is(seen.Err, etcd.ErrClusters) })
}

// awaitOthers returns when etcd can do without a member. The previous holder of the lock may have
// been killed while its own was down.
func (t *Task) awaitOthers(ctx context.Context, cluster etcd.Cluster, id uint64) error {
	var verdict survival.Verdict
	err := wait.For(ctx, t.Timeouts.Etcd, wait.Condition{
		What: "the other members have a quorum",
		Check: func(ctx context.Context) (bool, string, error) {
			seen := outage.Confirm(ctx, cluster)
			seen.Watch(ctx, cluster)
			picture := t.picture(seen, id)
			isWholePair := len(picture.Members) == 2 && picture.Has(survival.Quorum) == survival.Yes // it never has one to spare
			if ctx.Err() != nil {                                                                    // a question that was cut short proves nothing
				return false, "", nil
			}
			verdict = picture.Without(survival.Loss{Host: t.Name, Parts: survival.EtcdMember})
			return verdict.Answer == survival.Yes || isWholePair, verdict.Why, nil
		},
	})
	var late *wait.TimeoutError
	if errors.As(err, &late) {
		return faults.CodeUnsafe.Fault("restarting this host's member would cost etcd its quorum", err,
			append(verdict.Fixes, "start or remove the members that are down: hactl etcd status", "then run the same command again")...)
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
