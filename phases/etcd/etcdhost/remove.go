package etcdhost

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

// RemoveTask is what the phases of etcd remove work from.
type RemoveTask struct {
	membership.Removal
	// Member is what to remove: all members with that name or that address.
	Member string
	// Force removes one that is alive.
	Force bool
}

// RemovePhases are those of etcd remove, in order.
func RemovePhases() []workflow.Phase[RemoveTask] {
	return []workflow.Phase[RemoveTask]{
		{
			Name: "preflight", Title: "check that etcd can do without the member",
			Reads: []string{"member list and health of etcd"},
			Apply: checkRemoval,
		},
		{
			Name: "remove-etcd-member", Title: "remove the member from etcd",
			Writes:  []string{"member of etcd"},
			Observe: func(ctx context.Context, t *RemoveTask) (workflow.State, error) { return t.Observe(ctx) },
			Apply:   func(ctx context.Context, t *RemoveTask) error { return t.Apply(ctx) },
		},
	}
}

// checkRemoval refuses what would cost the quorum in any case, and a member
// that is alive without force.
func checkRemoval(ctx context.Context, t *RemoveTask) error {
	t.Is, t.Unsafe = t.is, t.unsafe
	report, err := etcd.ConfirmHealth(ctx, t.Etcd)
	if err != nil {
		return err
	}
	if err := t.Confirm(ctx, report); err != nil {
		return err
	}
	if t.Force || !slices.ContainsFunc(t.Members, func(m etcd.MemberHealth) bool { return m.Err == nil }) {
		return nil
	}
	return faults.CodeUnsafe.Fault(fmt.Sprintf("etcd member %s is alive", t.Member),
		errors.New("API servers may use its endpoint, and its etcd ends")).With(
		faults.Say("take its endpoint out of the configuration of every API server first"),
		faults.Here.Run("then, to remove it all the same", "hactl etcd remove --force "+t.Member))
}

func (t *RemoveTask) unsafe(_ etcd.Member, err error) error {
	return faults.CodeUnsafe.Fault("etcd would not survive the removal of "+t.Member, err,
		"bring the other members back first: hactl etcd status shows which do not answer")
}

// is reports whether the member has that name or that peer address.
func (t *RemoveTask) is(m etcd.Member) bool {
	return m.Name == t.Member || slices.ContainsFunc(m.PeerURLs, func(u string) bool { return u == t.Member || etcd.HostOf(u) == t.Member })
}
