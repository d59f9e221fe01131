package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// View is what a join finds in etcd and on this machine.
type View struct {
	Members []etcd.Member
	Report  etcd.Report
	Own     *etcd.Member // the one with this machine's peer URL, nil if none
	Data    *etcd.Owner  // whose data this machine holds, nil if none
	// Configured is the initial cluster in this machine's etcd configuration,
	// nil if the machine has no etcd or it was not read.
	Configured *etcd.Initial
}

// Joined reports whether this machine's member votes and runs on the data here.
// Without data here, it must answer: then its data is in another directory.
func (v View) Joined() bool {
	if v.Own == nil || !v.Own.Started() || v.Own.Learner {
		return false
	}
	if v.Data == nil {
		return v.Report.Answers(v.Own.ID)
	}
	return v.Data.Member == v.Own.ID
}

// ReadState reads the member list and the health of etcd, and this machine's
// data.
func (j *Join) ReadState(ctx context.Context) (View, error) {
	v, err := Inspect(ctx, j.cluster, j.own.Timeouts.Etcd, j.own.Words)
	if errors.Is(err, etcd.ErrUnreachable) {
		err = j.own.Words.Unreachable(j.endpoints, err)
	}
	if err != nil {
		return View{}, err
	}
	return j.compare(ctx, v)
}

// ReadMembers is ReadState without the health of the members, which takes two
// seconds if one of them does not answer. Where health is not needed, waiting
// for it would only delay the other machines.
func (j *Join) ReadMembers(ctx context.Context) (View, error) {
	members, err := j.cluster.Members(ctx)
	if err != nil || roster.CheckMembers(members) != nil {
		return j.ReadState(ctx) // it says why
	}
	v, err := j.compare(ctx, View{Members: members})
	if err != nil {
		return View{}, err
	}
	if v.Own != nil && v.Own.Started() || v.Data != nil {
		return j.ReadState(ctx)
	}
	return v, nil
}

// compare adds this machine's member and data.
func (j *Join) compare(ctx context.Context, v View) (_ View, err error) {
	if i := slices.IndexFunc(v.Members, j.own.Is); i >= 0 {
		v.Own = &v.Members[i]
	}
	v.Data, err = j.own.Owner(ctx)
	return v, err
}

// Inspect reads the member list and the health of etcd; limit is for elections
// to end. It asks for health first, because that names dead members within
// seconds, where the member list only returns ErrNoQuorum. A lost quorum is a
// fault. If nobody answers, the error is etcd.ErrUnreachable. Members that are connected
// get some seconds to answer, because their machines may be busy.
func Inspect(ctx context.Context, c etcd.Cluster, limit time.Duration, words Words) (View, error) {
	v, began := View{}, time.Now()
	err := wait.For(ctx, limit, wait.Condition{
		What: "etcd lists its members", LimitName: limitEtcd,
		Check: func(ctx context.Context) (_ bool, _ string, err error) {
			v.Report, err = etcd.AwaitHealth(ctx, c)
			if errors.Is(err, etcd.ErrNoQuorum) && time.Since(began) < settles {
				return false, err.Error(), nil
			}
			if err != nil {
				return false, "", err
			}
			v.Members, err = c.Members(ctx)
			if errors.Is(err, etcd.ErrNoQuorum) && !v.Report.HasQuorum() {
				return false, "", noQuorum(v.Report, faults.CodeFailed, "bring back at least one of them: "+words.PeerLogs, words.Again)
			}
			if etcd.Transient(err) { // an election
				return false, err.Error(), nil
			}
			return err == nil, "", err
		},
	})
	if errors.Is(err, etcd.ErrClusters) {
		return v, twoClusters(err)
	}
	return v, errors.Join(err, roster.CheckMembers(v.Members))
}

// Course returns how to continue, or why that would be unsafe. If a member is to
// be added, blocked returns whether etcd accepts it.
func (j *Join) Course(ctx context.Context, v View) (etcd.Course, error) {
	var err error
	if v.Configured, err = j.own.Machine.OnDisk(ctx); err != nil {
		return 0, err
	}
	c := v.Report.Course(v.Own, v.Data)
	if j.own.Refuse != nil {
		if err := j.own.Refuse(v, c); err != nil {
			return 0, err
		}
	}
	for _, m := range v.Members {
		if m.Name == j.own.Name && !j.own.Is(m) {
			return 0, j.own.nameTaken(m)
		}
	}
	switch c {
	case etcd.CourseForeign:
		return c, j.own.foreignData(v)
	case etcd.CourseTaken:
		return c, j.own.addressTaken(*v.Own)
	}
	return c, nil
}

// blocked returns a fault if etcd would refuse a further member.
func (j *Join) blocked(v View) error {
	dead := j.dead(v)
	if len(dead) == 0 || v.Report.MayAdd() {
		return nil
	}
	return j.own.Words.deadMembers(dead)
}

// dead returns the voting members that do not answer. This machine's own does
// not count: if it is dead, it is replaced.
func (j *Join) dead(v View) []etcd.MemberHealth { return v.Report.DeadVoters(j.own.PeerURL()) }

// confirmed asks silent members again before a join is refused because of them: their machines may only be busy.
func (j *Join) confirmed(ctx context.Context, v View) View {
	if len(j.dead(v)) == 0 {
		return v
	}
	if later, err := etcd.ConfirmHealth(ctx, j.cluster); err == nil {
		v.Report = later
	}
	return v
}

// warnOfDead reports the dead members that etcd can do without.
func (j *Join) warnOfDead(ctx context.Context, v View) {
	w := j.own.Words
	for _, m := range j.dead(v) {
		workflow.Warn(ctx, fmt.Sprintf("etcd member %s does not answer; etcd goes on without it; if it is gone for good, on a healthy %s: %s",
			etcd.Describe(m.Member), w.Peer, w.Removal(m.Member)))
	}
}
