package etcdmaintenance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// LeaderPhases are those of etcd member move-leader, in order.
func LeaderPhases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{
		{
			Name: "preflight", Title: "check that the member can lead", Reads: []string{"health of etcd"},
			Apply: chooseLeader,
		},
		{
			Name: "move-leader", Title: "move the leadership of etcd", Writes: []string{"leadership of etcd"},
			Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
				r, err := t.Etcd.Health(ctx)
				now := leader(r).ID
				return workflow.DoneIf(now != 0 && (now == t.to || t.to == 0 && now != t.from), err)
			},
			Apply: func(ctx context.Context, t *Task) error { return t.Etcd.MoveLeader(ctx, t.from, t.to) },
		},
	}
}

// leader returns the member that leads; its ID is zero if none does.
func leader(r etcd.Report) etcd.Member {
	i := slices.IndexFunc(r.Members, func(m etcd.MemberHealth) bool { return m.Leader })
	if i < 0 {
		return etcd.Member{}
	}
	return r.Members[i].Member
}

// chooseLeader finds the member that is to lead, and refuses one that cannot.
func chooseLeader(ctx context.Context, t *Task) error {
	r, err := t.inspect(ctx)
	if err != nil {
		return err
	}
	t.from = leader(r).ID
	var able []string
	for _, m := range r.Members {
		if m.Err != nil || m.Learner {
			continue
		}
		able = append(able, m.Title())
		if m.Name == t.Leader || slices.ContainsFunc(m.PeerURLs, func(u string) bool { return etcd.HostOf(u) == t.Leader }) {
			t.to = m.ID
		}
	}
	switch {
	case t.from == 0:
		return faults.CodeFailed.Fault("etcd has no leader now", nil, "wait a few seconds, "+again)
	case t.Leader != "" && t.to == 0:
		return faults.CodeUsage.Fault(fmt.Sprintf("%q cannot lead etcd", t.Leader), errors.New("it is not a voting member that answers"),
			"choose one of: "+strings.Join(able, ", "))
	case t.Leader == "" && len(able) == 1:
		return faults.CodeUnsafe.Fault("no other member can lead etcd", nil, "add a member, or bring back those that do not answer: hactl etcd status")
	}
	return nil
}
