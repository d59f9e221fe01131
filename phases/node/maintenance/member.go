package maintenance

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/outage"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/workflow"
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

const allowOutage = "to accept an outage: --allow-outage"

// verdict asks whether the API works without this machine.
func (t *Task) verdict(ctx context.Context) survival.Verdict {
	node := &outage.Node{Name: t.Name, Member: t.Member, Etcd: t.Etcd}
	if t.Restarter != nil {
		node = t.Restarter.Dependencies(ctx)
	}
	if t.Member != nil {
		node.MemberMayWork = func(ctx context.Context) bool { return !t.stopped(ctx) && t.memberMayRun(ctx) }
	}
	return node.Without(ctx, survival.Machine)
}

// mayStop refuses to stop a machine that the API needs.
func (t *Task) mayStop(ctx context.Context, verb string) error {
	if t.AllowOutage {
		return nil
	}
	verdict := t.verdict(ctx)
	what, fixes := outage.Describe(verdict, verb)
	if verdict.Refuses() {
		return faults.CodeUnsafe.Fault(what, nil, append(fixes, allowOutage)...)
	}
	if verdict.Answer == survival.Unknown && t.Virtual == nil { // otherwise passAddress finds out
		workflow.Warn(ctx, what)
	}
	return nil
}

// memberMayRun is false only if systemd or the runtime says that this machine's etcd has exited.
func (t *Task) memberMayRun(ctx context.Context) bool {
	if t.Pods == nil {
		s, err := t.Host.Services().Status(ctx, t.Unit)
		return err != nil || !s.Failed
	}
	list, err := t.Pods.Runtime.Containers(ctx, cri.Filter{Namespace: "kube-system", Name: etcdmember.PodName})
	return err != nil || len(list) == 0 || slices.ContainsFunc(list, func(c cri.Container) bool { return c.State != cri.Exited })
}

func (t *Task) moveLeader(ctx context.Context) {
	err := t.withMember(ctx, func(m member) error { return m.cluster.MoveLeader(ctx, m.ID, 0) })
	if err != nil && !errors.Is(err, etcd.ErrLastVoter) {
		workflow.Report(ctx, "etcd elects a new leader: "+err.Error())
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
