package maintenance

import (
	"context"
	"errors"
	"fmt"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/membership"
)

// maxLag is how many entries a member may be behind and count as in sync: a busy cluster
// writes some while its members are asked.
const maxLag = 1000

// member is this machine's member of etcd, as its cluster reports it.
type member struct {
	etcd.MemberHealth
	cluster etcd.Cluster
	report  etcd.Report
}

func (t *Task) withMember(ctx context.Context, f func(member) error) error {
	cluster, hangUp, err := t.Etcd(ctx, t.Member.ClientURLs()[:1])
	if err != nil {
		return fmt.Errorf("connect to etcd: %w", err)
	}
	defer func() { _ = hangUp() }()
	report, err := etcd.AwaitHealth(ctx, cluster)
	if err != nil {
		return fmt.Errorf("read the health of etcd: %w", err)
	}
	for _, m := range report.Members {
		if m.HasPeer(t.Member("initial-advertise-peer-urls")) {
			return f(member{m, cluster, report})
		}
	}
	return errors.New("etcd does not list this machine's member")
}

// checkQuorum refuses to stop a member that the quorum needs.
func (t *Task) checkQuorum(ctx context.Context, verb string) error {
	if t.AllowOutage {
		return nil
	}
	const allow = "to accept an outage: --allow-outage"
	var what string
	var fixes []string
	err := t.withMember(ctx, func(m member) error {
		if m.Err == nil && !m.Learner && m.report.HasQuorum() {
			what, fixes = membership.Pause(m.report, verb)
		}
		return nil
	})
	switch {
	case err != nil && !t.stopped(ctx):
		return phases.CodeUnsafe.Fault("cannot tell whether etcd needs this machine", err).With(
			nodeinfo.Here.Run("see why", "hactl etcd status"),
			nodeinfo.Say(allow))
	case what != "":
		return phases.CodeUnsafe.Fault(what, nil, append(fixes, allow)...)
	}
	return nil
}

func (t *Task) moveLeader(ctx context.Context) {
	err := t.withMember(ctx, func(m member) error { return m.cluster.MoveLeader(ctx, m.ID, 0) })
	if err != nil && !errors.Is(err, etcd.ErrLastVoter) {
		phases.Report(ctx, "etcd elects a new leader: "+err.Error())
	}
}

func (t *Task) memberServes(ctx context.Context) error {
	return t.withMember(ctx, func(m member) error {
		switch {
		case m.Err != nil:
			return m.Err
		case !m.report.HasQuorum():
			return errors.New("etcd has no quorum")
		case m.Lag > maxLag:
			return fmt.Errorf("it is %d entries behind", m.Lag)
		}
		return nil
	})
}
