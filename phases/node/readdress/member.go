package readdress

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/state"
)

// aloneLimit is how long the other members may stay silent after this node's has started.
const aloneLimit = 30 * time.Second

func (t *Task) memberFlags(ctx context.Context) (membership.Flags, error) {
	if t.Service != nil {
		return t.Service(ctx)
	}
	return membership.ReadFlags(ctx, t.Host, config.ManifestsDir)
}

// getsNewMember reports whether an unfinished operation has taken away the member's unit or data. That operation
// gives the new member the address in the files.
func (t *Task) getsNewMember(ctx context.Context, flags membership.Flags) bool {
	lacksUnit := t.Service != nil && len(t.Units) == 0
	wouldJoin := flags("initial-cluster-state") == "existing" && !nodefiles.Any(ctx, t.Host, flags.LogDir(config.DefaultEtcdDir))
	return (lacksUnit || wouldJoin) && state.Unfinished(ctx, t.Host, t.CertDir).Of(state.Recovery, state.Replacement) != nil
}

// member returns the flags of this node's etcd member and the owner of its data, nil if the node
// has no member.
func (t *Task) member(ctx context.Context) (membership.Flags, *etcd.Owner, error) {
	flags, err := t.memberFlags(ctx)
	if err != nil || flags == nil || t.getsNewMember(ctx, flags) {
		return nil, nil, err
	}
	dir := flags.LogDir(config.DefaultEtcdDir)
	owner, _, err := membership.ReadOwner(ctx, t.Host, dir)
	if owner == nil {
		return nil, nil, faults.CodeUnsafe.Fault("etcd has no data in "+dir+", and would start empty", err,
			"if its disk is not mounted, mount it, "+again, "otherwise reset this node, and join it again or restore a snapshot")
	}
	return flags, owner, nil
}

// updateMember runs after the member has started: it connects to its peers itself, so it can
// vote for the update before they know where it is.
func updateMember(ctx context.Context, t *Task) error {
	if !t.Change.Bridged {
		return t.awaitMember(ctx)
	}
	err := bridge(ctx, t)
	if err == nil {
		err = t.awaitMember(ctx)
	}
	if err != nil {
		return err // the others may need the bridges for their quorum
	}
	return unbridge(ctx, t)
}

func (t *Task) awaitMember(ctx context.Context) error {
	flags, owner, err := t.member(ctx)
	if err != nil || flags == nil {
		return err
	}
	peer, _, _ := strings.Cut(flags("initial-advertise-peer-urls"), ",")
	crashed := func(context.Context) error { return nil }
	if t.Service == nil {
		crashed = crashlog.NewWatch(t.Runtime, etcdmember.PodName).Crashed
	}
	company := time.Now() // when the member was last not known to be cut off
	return t.await(ctx, wait.Condition{What: "etcd lists the new peer URL", Check: func(ctx context.Context) (bool, string, error) {
		voters, present, err := t.Voters(ctx, peer)
		if err != nil {
			company = time.Now()
			return false, "this node's member does not answer yet", crashed(ctx)
		}
		endpoints, answering := strings.Split(flags("advertise-client-urls"), ","), 1
		for _, m := range present { // a member that lags far behind serves nobody before the update
			if m.ID != owner.Member {
				endpoints, answering = append(endpoints, etcd.ClientURL(t.Change.replace(etcd.HostOf(m.PeerURLs[0])))), answering+1
			}
		}
		if answering >= etcd.Quorum(len(voters)) {
			company = time.Now()
		} else if time.Since(company) > aloneLimit && !t.Change.Bridged {
			return false, "", faults.CodeFailed.Fault(
				"this node's files have the new address, but its etcd member cannot be updated", etcd.ErrNoQuorum).With(
				faults.Say("start the other control planes, and let this address reach their port 2380"),
				faults.Here.Run("if they are lost", "hactl recover"),
				faults.Operator.Run("if they have moved too, correct the cluster's file, and run", "hactl cluster apply"),
				faults.Say(again))
		}
		return t.tryUpdate(ctx, endpoints, owner)
	}}, "look at the members: hactl status")
}

// tryUpdate reports whether the member has its new URL and answers. If it has the old one, it
// tries once to change that.
func (t *Task) tryUpdate(ctx context.Context, endpoints []string, owner *etcd.Owner) (bool, string, error) {
	ctx, cancel := context.WithTimeout(ctx, wait.Busy)
	defer cancel()
	cluster, hangUp, err := t.Etcd(ctx, endpoints)
	if err != nil {
		return false, "", err
	}
	defer func() { _ = hangUp() }()
	health, err := cluster.Health(ctx)
	if err != nil {
		return false, err.Error(), nil
	}
	if err := owner.Check(health); err != nil {
		return false, "", err
	}
	own, listed := health.Find(owner.Member)
	if !listed {
		return false, "", faults.CodeUnsafe.Fault("this node's member was removed from etcd", nil).With(
			faults.Here.Run("", "hactl reset").Then("then join it again"))
	}
	urls := strings.Split(t.Change.replace(strings.Join(own.PeerURLs, ",")), ",")
	if slices.Equal(urls, own.PeerURLs) {
		for _, other := range health.Members {
			if t.Change.Bridged && slices.ContainsFunc(other.PeerURLs, t.Change.outdates) {
				return false, "etcd still lists " + etcd.Describe(other.Member), nil
			}
		}
		return own.Err == nil && health.HasQuorum(), "the member is catching up", nil
	}
	for _, other := range etcd.Others(health.Members, own.ID) {
		if slices.ContainsFunc(urls, other.HasPeer) {
			return false, "", faults.CodeUnsafe.Fault("etcd still lists "+etcd.Describe(other), nil).With(
				faults.RemoveLost("set the address of that node first, or remove it", other.Title()),
				faults.Say(again))
		}
	}
	if err := t.UpdateMember(ctx, endpoints, own.ID, urls); err != nil {
		return false, err.Error(), nil
	}
	return false, "the member was updated", nil
}
