package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

// The Lease that control-plane nodes take in turn while they add a member, or
// restart etcd or their API server.
const (
	leaseNamespace = metav1.NamespaceSystem
	LeaseName      = "hactl-etcd-join"
)

const (
	leaseLasts = 15 * time.Second // without being renewed
	leaseRenew = 5 * time.Second
	// leaseOver is the age at which a Lease has ended whatever the clocks
	// of the two nodes say: preflight refuses a larger difference.
	leaseOver = time.Minute
	// releaseLimit bounds what is done after a change has ended or failed.
	releaseLimit = 5 * time.Second
)

// Turn is this node's use of the Lease. Only the node that holds it may reduce
// how many members of etcd, or how many API servers, may fail.
type Turn struct {
	// API must answer while this node's API server is down, if that is
	// restarted: then it is another node's.
	API  kube.API
	Name string // the node's
	// Lease is the name of another Lease than LeaseName, "" for that one.
	Lease string
	Now   func() time.Time // nil means time.Now
	// What says what the node waits for: "this node may add its etcd member".
	What string
	// Limit is how long another node may hold the Lease.
	Limit time.Duration
	Again string // what to do after a fix: "then run the same command again"
}

// ErrTurnLost is in the cause of a context of Hold if another node has taken the Lease.
var ErrTurnLost = errors.New("this node could not renew the Lease in time")

// Hold waits until no other node has the turn. It has no limit of its own: each holder has one, and
// the queue may be long. The function that is returned gives the turn to the next node.
//
// The context for the work ends when another node has the Lease. A silent API does not end it: the
// holder may be restarting the very etcd member that the API needs.
func (t Turn) Hold(ctx context.Context) (held context.Context, end func(), err error) {
	watching, cancel := context.WithCancel(ctx)
	defer cancel()
	q := &queue{t: t}
	c := wait.Condition{What: t.What, Check: q.try}
	c.Wake, _ = t.API.Watch(watching, t.lease()) // without it, the wait polls
	if err := wait.For(ctx, 0, c); err != nil {
		return nil, nil, err
	}
	held, stop := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	running.Go(func() { stop(t.renew(held)) })
	return held, func() {
		stop(nil)
		running.Wait()
		t.Release(ctx)
	}, nil
}

func (t Turn) now() time.Time {
	if t.Now == nil {
		return time.Now()
	}
	return t.Now()
}

// queue is what a waiting node knows of the Lease.
type queue struct {
	t         Turn
	version   string    // of the Lease
	seen      time.Time // since when it has had that version
	holder    string
	heldSince time.Time // since when that node holds it
	forbidden time.Time // since when the API server forbids access to the Lease
}

// try takes the Lease if no other node holds it.
func (q *queue) try(ctx context.Context) (bool, string, error) {
	l := q.t.lease()
	err := q.t.API.Get(ctx, l)
	if apierrors.IsNotFound(err) {
		// Two nodes may make it at the same time, so it is made without a
		// holder; what comes back may have one.
		l = q.t.lease()
		err = q.t.API.Put(ctx, l)
	}
	if err != nil {
		return q.retryable(err)
	}
	if holder := q.ahead(l); holder != "" {
		return false, "it is the turn of " + holder, q.stuck(holder)
	}
	q.t.sign(l)
	l.Spec.AcquireTime = l.Spec.RenewTime
	if err := q.t.API.Update(ctx, l); err != nil {
		return q.retryable(err)
	}
	return true, "", nil
}

// forbidsFor is how long an API server that has just started may forbid what it has not
// read yet.
const forbidsFor = 30 * time.Second

func (q *queue) retryable(err error) (bool, string, error) {
	switch now := q.t.now(); {
	case !apierrors.IsForbidden(err):
		q.forbidden = time.Time{}
	case q.forbidden.IsZero():
		q.forbidden = now
		return false, err.Error(), nil
	case now.Sub(q.forbidden) < forbidsFor:
		return false, err.Error(), nil
	}
	return retryable(err)
}

// retryable passes errors that a later try may avoid as a status: no answer, and
// a Lease that another node has changed.
func retryable(err error) (bool, string, error) {
	if kube.Temporary(err) || apierrors.IsConflict(err) {
		return false, err.Error(), nil
	}
	return false, "", fmt.Errorf("take Lease %s/%s: %w", leaseNamespace, LeaseName, err)
}

// ahead returns the node that holds the Lease, "" if it is free. The clocks
// of two nodes differ, so a Lease has ended when it was seen unchanged for
// its time.
func (q *queue) ahead(l *coordinationv1.Lease) string {
	holder, now := holderOf(l), q.t.now()
	if l.ResourceVersion != q.version {
		q.version, q.seen = l.ResourceVersion, now
	}
	if holder != q.holder {
		q.holder, q.heldSince = holder, now
	}
	if holder == q.t.Name || now.Sub(q.seen) >= leaseLasts || // the former is an earlier run on this node
		l.Spec.RenewTime == nil || now.Sub(l.Spec.RenewTime.Time) >= leaseOver {
		return ""
	}
	return holder
}

// stuck gives up on a holder that renews the Lease for longer than its change
// takes.
func (q *queue) stuck(holder string) error {
	if q.t.now().Sub(q.heldSince) < q.t.Limit {
		return nil
	}
	return faults.CodeTimeout.Fault(
		fmt.Sprintf("%s has been changing or restarting its part of the control plane for more than %s", holder, q.t.Limit), nil).With(
		faults.Say("see what hactl does on "+holder+", or end it, "+q.t.Again),
		faults.AnyControlPlane.Run("if it does not run there", "kubectl -n "+leaseNamespace+" delete lease "+LeaseName).Then(q.t.Again))
}

// renew keeps the Lease until ctx ends or another node has it, which is the error. What fails is
// tried again at the next tick.
func (t Turn) renew(ctx context.Context) error {
	tick := time.NewTicker(leaseRenew)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		l := t.lease()
		if err := t.API.Get(ctx, l); err != nil {
			continue
		}
		switch holder := holderOf(l); holder {
		case t.Name:
			t.sign(l)
			_ = t.API.Update(ctx, l)
		case "": // an inner turn of this node has released it
		default:
			return faults.CodeUnsafe.Fault("this node has lost its turn to "+textfile.Foreign(holder)+", and has stopped", ErrTurnLost,
				"wait until that node has finished, then run the same command again")
		}
	}
}

// Release gives back the Lease if this node holds it. Where the API does not
// answer, the Lease ends by itself.
func (t Turn) Release(ctx context.Context) {
	_ = wait.For(context.WithoutCancel(ctx), releaseLimit, wait.Condition{
		What: "the next node has its turn",
		Check: func(ctx context.Context) (bool, string, error) {
			l := t.lease()
			err := t.API.Get(ctx, l)
			if apierrors.IsNotFound(err) || err == nil && holderOf(l) != t.Name {
				return true, "", nil
			}
			if err == nil {
				l.Spec = coordinationv1.LeaseSpec{}
				err = t.API.Update(ctx, l)
			}
			if err != nil {
				return retryable(err)
			}
			return true, "", nil
		},
	})
}

// Held reports whether this node is known to hold the Lease.
func (t Turn) Held(ctx context.Context) bool {
	l := t.lease()
	return t.API != nil && t.API.Get(ctx, l) == nil && holderOf(l) == t.Name
}

// sign makes this node the holder from now on.
func (t Turn) sign(l *coordinationv1.Lease) {
	now, lasts := metav1.NewMicroTime(t.now()), int32(leaseLasts/time.Second)
	l.Spec.HolderIdentity, l.Spec.LeaseDurationSeconds, l.Spec.RenewTime = &t.Name, &lasts, &now
}

func (t Turn) lease() *coordinationv1.Lease {
	return &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: leaseNamespace, Name: cmp.Or(t.Lease, LeaseName)}}
}

func holderOf(l *coordinationv1.Lease) string {
	if l.Spec.HolderIdentity == nil {
		return ""
	}
	return *l.Spec.HolderIdentity
}
