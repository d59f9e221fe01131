package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// Start continues from where an earlier run ended, as Course decided, and returns
// the ID of this machine's member when it has started. From here on, Rollback has
// something to undo.
func (j *Join) Start(ctx context.Context, v View, c etcd.Course) (uint64, error) {
	switch c {
	case etcd.CourseResume:
		return v.Own.ID, j.resume(ctx, v)
	case etcd.CourseReplace:
		if err := j.removeOld(ctx, v); err != nil {
			return 0, err
		}
	}
	own, err := j.add(ctx)
	if err != nil {
		return 0, err
	}
	return own.ID, j.startMember(ctx, own.ID)
}

// removeOld removes the member that this machine had before its data was lost. It
// is stopped first: a member must not start again without the log of its votes.
func (j *Join) removeOld(ctx context.Context, v View) error {
	machine := j.own.Words.Machine
	workflow.Report(ctx, fmt.Sprintf("etcd member %s at %s does not answer and has no data here: this %s's new member takes its place",
		v.Own.Name, j.own.PeerURL(), machine))
	if err := j.own.Machine.Halt(ctx); err != nil {
		return err
	}
	err := Remove(ctx, j.cluster, v.Own.ID, "etcd takes out the old member of this "+machine, j.own.Timeouts.Etcd)
	if errors.Is(err, etcd.ErrQuorum) || errors.Is(err, etcd.ErrLastVoter) {
		return j.own.cannotReplace(v, err)
	}
	if err == nil && !v.Own.Learner {
		n := etcd.Voters(v.Members)
		workflow.Report(ctx, etcd.DescribeChange(n, n-1))
	}
	return err
}

// settles is how long a healthy etcd may refuse a change: members must have been
// connected for 5 s (etcd v3.7, HealthInterval).
const settles = 10 * time.Second

// add makes etcd know this machine's member as a learner. It may be repeated.
func (j *Join) add(ctx context.Context) (etcd.Member, error) {
	limit, name := j.own.Timeouts.ControlPlane, limitStart
	if j.own.API != nil {
		limit, name = j.own.Timeouts.Etcd, limitEtcd
	}
	var own etcd.Member
	var ahead []etcd.Member
	began := j.own.now()
	err := wait.For(ctx, limit, wait.Condition{
		What: "etcd accepts this " + j.own.Words.Machine + "'s member", LimitName: name,
		Check: func(ctx context.Context) (_ bool, status string, err error) {
			// A refused request stays in etcd's log, so the next one waits until a learner has gone.
			if len(ahead) > 0 {
				still, err := j.learners(ctx)
				if err != nil || len(still) >= len(ahead) {
					ahead = still
					return false, "ahead of it: " + etcd.Describe(ahead...), err
				}
			}
			own, err = j.cluster.AddLearner(ctx, j.own.PeerURL())
			if errors.Is(err, etcd.ErrTooManyLearners) {
				ahead, err = j.learners(ctx)
				return false, "ahead of it: " + etcd.Describe(ahead...), err
			}
			ahead = nil
			if etcd.Transient(err) {
				status = err.Error()
				return false, status, j.refused(ctx, began)
			}
			return err == nil, "", err
		},
	})
	var late *wait.TimeoutError
	if errors.As(err, &late) && len(ahead) > 0 {
		return own, j.own.Words.tooManyLearners(ahead, late)
	}
	return own, err
}

// refused returns a fault with the dead members that make etcd refuse a change,
// nil while etcd may still accept it.
func (j *Join) refused(ctx context.Context, began time.Time) error {
	v, err := j.ReadState(ctx)
	if err != nil {
		return err
	}
	v = j.confirmed(ctx, v)
	if dead := j.dead(v); len(dead) > 0 && j.own.now().Sub(began) >= settles {
		return j.own.Words.deadMembers(dead)
	}
	return j.blocked(v)
}

// learners lists the learners of the other machines.
func (j *Join) learners(ctx context.Context) ([]etcd.Member, error) {
	members, err := j.cluster.Members(ctx)
	if etcd.Transient(err) {
		return nil, nil
	}
	return slices.DeleteFunc(slices.Clone(members), func(m etcd.Member) bool { return !m.Learner || j.own.Is(m) }), err
}

// startMember starts the member and returns when it has started. It would end
// itself if its initial cluster differed from the member list, so its
// configuration follows each change until then.
func (j *Join) startMember(ctx context.Context, id uint64) error {
	var written *etcd.Initial
	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	err := wait.For(ctx, j.own.Timeouts.ControlPlane, wait.Condition{
		What: "this " + j.own.Words.Machine + "'s etcd member has started", LimitName: limitStart,
		Wake: ticks(asking, pollInterval), Progress: j.own.progress(),
		Check: func(ctx context.Context) (bool, string, error) {
			members, err := j.cluster.Members(ctx)
			if etcd.Transient(err) {
				return false, err.Error(), nil
			}
			if err = errors.Join(err, roster.CheckMembers(members)); err != nil {
				return false, "", err
			}
			own, err := etcd.Find(members, id)
			if err != nil {
				return false, "", j.own.Words.lostMember(err)
			}
			now := j.initial(members)
			if written == nil || !now.Same(*written) && !own.Started() {
				if err := j.configure(ctx, now); err != nil {
					return false, "", err
				}
				written = &now
			}
			return own.Started(), "", j.own.crashed(ctx)
		},
	})
	var late *wait.TimeoutError
	if errors.As(err, &late) {
		return j.own.Words.NotStarted(late)
	}
	return err
}

// initial returns the initial cluster of this machine's member if it joins the
// given members.
func (j *Join) initial(members []etcd.Member) etcd.Initial {
	return etcd.Joining(members, j.own.PeerURL(), j.own.Name)
}

// configure starts a member that has not started yet. Once the member has data,
// the settings of its first start are not written again.
func (j *Join) configure(ctx context.Context, want etcd.Initial) error {
	data, err := j.own.Owner(ctx)
	if err != nil {
		return err
	}
	have, err := j.own.Machine.OnDisk(ctx)
	if err != nil {
		return err
	}
	if have != nil && (data != nil || have.Same(want)) {
		want = *have
	}
	return j.own.Put(ctx, want)
}

// resume starts a member that has run before.
func (j *Join) resume(ctx context.Context, v View) error {
	in, err := j.own.Machine.OnDisk(ctx)
	if err != nil {
		return err
	}
	if in == nil {
		return j.own.Put(ctx, j.initial(v.Members))
	}
	return j.own.Put(ctx, *in)
}
