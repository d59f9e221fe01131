package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/outage"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

// Removal removes members from etcd.
type Removal struct {
	Etcd etcd.Cluster
	// Is selects the members.
	Is func(etcd.Member) bool
	// Data says whose data this machine has, nil if it has none. The etcd of
	// another cluster is refused.
	Data *etcd.Owner
	// Limit is how long etcd may take for each member; zero means no limit.
	Limit time.Duration
	// Unsafe explains why a member must stay: etcd.ErrQuorum or
	// etcd.ErrLastVoter.
	Unsafe func(etcd.Member, error) error

	// Members are the selected ones as Check found them. VotersBefore and
	// VotersAfter are how many members vote before the removal and after it.
	Members                   []etcd.MemberHealth
	VotersBefore, VotersAfter int
}

// Check selects the members in a report. It refuses a removal that etcd would not
// survive or cannot make, and changes nothing.
func (r *Removal) Check(report etcd.Report) error {
	if err := r.Data.Check(report); err != nil {
		return twoClusters(err)
	}
	if err := roster.CheckMembers(etcd.Others(report.Members, 0)); err != nil {
		return err
	}
	r.Members = slices.DeleteFunc(slices.Clone(report.Members), func(m etcd.MemberHealth) bool { return !r.Is(m.Member) })
	r.VotersBefore, _ = report.Voters()
	r.VotersAfter = r.VotersBefore
	if len(r.Members) == 0 {
		return nil
	}
	if err := CheckQuorum(report); err != nil {
		return err
	}
	for _, m := range r.Members {
		if err := report.MayRemove(m.ID); err != nil {
			return r.Unsafe(m.Member, err)
		}
		report.Members = slices.DeleteFunc(slices.Clone(report.Members), func(o etcd.MemberHealth) bool { return o.ID == m.ID })
	}
	r.VotersAfter, _ = report.Voters()
	return nil
}

// Confirm is Check for a command that is about to remove the members. It also asks whether those that
// would remain reach each other. That refusal is a fault that wraps etcd.ErrQuorum.
func (r *Removal) Confirm(ctx context.Context, report etcd.Report) error {
	if err := r.Check(report); err != nil || len(r.Members) == 0 {
		return err
	}
	const leaving = "leaving"
	seen := outage.Glance(ctx, r.Etcd, report)
	if report.Answers(r.Members[0].ID) {
		seen.Watch(ctx, r.Etcd)
	}
	picture := seen.Picture(leaving, r.Is)
	verdict := picture.Without(survival.Loss{Host: leaving, Parts: survival.Membership})
	if !verdict.Refuses() {
		return nil
	}
	return faults.CodeUnsafe.Fault("etcd would lose its quorum without "+r.Members[0].Title()+": "+textfile.Foreign(verdict.Why),
		etcd.ErrQuorum, verdict.Fixes...)
}

// Observe returns Done if etcd lists none of the members.
func (r *Removal) Observe(ctx context.Context) (workflow.State, error) {
	members, err := r.list(ctx)
	if err != nil || slices.ContainsFunc(members, r.Is) {
		return workflow.Missing, err
	}
	r.VotersAfter = etcd.Voters(members)
	return workflow.Done, nil
}

// Apply removes the members one after the other.
func (r *Removal) Apply(ctx context.Context) error {
	members, err := r.list(ctx)
	if err != nil {
		return err
	}
	for _, m := range members {
		if !r.Is(m) {
			continue
		}
		err := Remove(ctx, r.Etcd, m.ID, "etcd removes the member "+etcd.Describe(m), r.Limit)
		if errors.Is(err, etcd.ErrQuorum) || errors.Is(err, etcd.ErrLastVoter) {
			return r.Unsafe(m, err)
		}
		if err != nil {
			return err
		}
	}
	if r.VotersBefore != r.VotersAfter {
		workflow.Report(ctx, etcd.DescribeChange(r.VotersBefore, r.VotersAfter))
	}
	return nil
}

// list lists the members by quorum, and waits for an election to end.
func (r *Removal) list(ctx context.Context) (members []etcd.Member, err error) {
	err = wait.For(ctx, r.Limit, wait.Condition{
		What: "etcd lists its members", LimitName: limitEtcd,
		Check: func(ctx context.Context) (bool, string, error) {
			members, err = r.Etcd.Members(ctx)
			if etcd.Transient(err) {
				return false, err.Error(), nil
			}
			return err == nil, "", err
		},
	})
	return members, err
}

// Remove removes a member and returns when the others confirm it. It retries,
// because the removal of a leader ends its term. A member that etcd does not
// list is not an error. It returns
// etcd.ErrQuorum and etcd.ErrLastVoter at once, and a *wait.TimeoutError after
// the limit. What describes the awaited state for people.
func Remove(ctx context.Context, c etcd.Cluster, id uint64, what string, limit time.Duration) error {
	return wait.For(ctx, limit, wait.Condition{
		What: what, LimitName: limitEtcd,
		Check: func(ctx context.Context) (bool, string, error) {
			err := c.Remove(ctx, id)
			var members []etcd.Member
			if err == nil {
				members, err = c.Members(ctx)
			}
			if etcd.Transient(err) {
				return false, err.Error(), nil
			}
			gone := !slices.ContainsFunc(members, func(m etcd.Member) bool { return m.ID == id })
			return err == nil && gone, "it is still listed", err
		},
	})
}

// Rollback removes this machine's member and its files, unless the member has a
// vote: to remove a voting member is a decision about the cluster, so it stays,
// and that is an error. A member that another machine has started stays without
// an error.
func (j *Join) Rollback(ctx context.Context) error {
	own, err := j.learner(ctx)
	if err != nil || own == nil {
		return err
	}
	data, err := j.own.Owner(ctx)
	if err != nil {
		return err
	}
	if own.Started() && (data == nil || data.Member != own.ID) {
		return nil // another machine's
	}
	in, err := j.own.Machine.OnDisk(ctx)
	if err != nil {
		return err
	}
	// The member is stopped and its log removed first: after an interruption, a
	// join can then continue with the member, and never finds data that does
	// not belong to a member.
	if err := j.own.Machine.Halt(ctx); err != nil {
		return err
	}
	// A promotion without an answer may only now have taken effect. Then etcd may
	// need this member for its quorum, and without its log it could not come back.
	if own.Started() && in != nil {
		if _, err := j.learner(ctx); err != nil {
			return errors.Join(err, j.own.Machine.Put(context.WithoutCancel(ctx), *in))
		}
	}
	if err := j.own.Files.RemoveAll(ctx, j.own.LogDir); err != nil {
		return err
	}
	if err := j.cluster.Remove(ctx, own.ID); err != nil {
		return j.own.notRemoved(err)
	}
	return j.own.removeData(ctx)
}

// learner returns this machine's member, nil if etcd does not list it. One that
// has its vote is an error.
func (j *Join) learner(ctx context.Context) (*etcd.Member, error) {
	members, err := j.cluster.Members(ctx)
	if err != nil {
		return nil, j.own.notRemoved(err)
	}
	i := slices.IndexFunc(members, j.own.Is)
	if i < 0 {
		return nil, nil
	}
	if !members[i].Learner {
		return nil, fmt.Errorf("etcd member %s has its vote and stays; run the same join again to go on, or take it out: %s",
			j.own.Name, j.own.Words.Leave)
	}
	return &members[i], nil
}

// notRemoved is the error of a learner that could not be removed.
func (m *Member) notRemoved(err error) error {
	return fmt.Errorf("etcd still lists the learner %s, which the same join goes on with; to take it out: %s: %w",
		m.PeerURL(), m.Words.Leave, err)
}
