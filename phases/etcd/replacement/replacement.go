// Package replacement replaces this machine's member of etcd, whose data is damaged or whose
// disk was exchanged, with a new one that gets its data from the others. The old data is kept.
//
// The file with etcd's command line is copied before the member is stopped, and written again,
// for the new member, once the old data is out of the way. So the same command continues after
// an interruption.
package replacement

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/outage"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/workflow"
)

// Task is the input of the phases.
type Task struct {
	staticpods.Node
	// File has the command line of etcd: the manifest of its static pod, or the unit of its
	// service.
	File string
	// Member is the name of the member, which the user gives.
	Member string
	// Endpoints are client URLs of other members, in addition to those that File names.
	Endpoints []string
	// Dial returns what connects to etcd with the certificates in certDir. The new member
	// will have the address.
	Dial func(certDir, address string) membership.Dial
	// Turn is that of this node; without an API, no other node waits.
	Turn     membership.Turn
	Timeouts config.Timeouts
	// Remove is the command that removes a member, without the member's name.
	Remove string
	// Force replaces a member that works.
	Force bool
	// Imagined says that nothing is really started: a dry run.
	Imagined bool
	Now      func() time.Time

	// Backup is the directory with the old data, "" if there was none.
	Backup string

	text    string            // of File, as it was before the replacement
	old     etcdmember.Member // in text
	address netip.Addr
	dial    membership.Dial
	placed  bool // an earlier run has written File for the new member
	made    membership.Made
}

const again = "then run the same command again"

// Phases lists the phases.
func Phases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{
		{
			Name: "preflight", Title: "check that etcd can do without the member", Reads: []string{"health of etcd"},
			Apply: func(ctx context.Context, t *Task) error {
				if err := t.load(ctx); err != nil {
					return err
				}
				if t.placed && !t.broken(ctx) {
					return nil
				}
				t.placed = false
				_, err := t.check(ctx)
				if errors.Is(err, etcd.ErrClusters) { // with an empty disk, the first member begins a cluster of its own
					workflow.Warn(ctx, "it is checked again when the member is stopped: "+err.Error())
					return nil
				}
				return err
			},
		},
		{
			Name: "replace-member", Title: "move the data aside, and get that of the other members",
			Writes: []string{"member of etcd", config.DefaultEtcdDir}, Apply: replace,
			Undo: func(ctx context.Context, t *Task) error { return t.member().Undo(ctx) },
		},
	}
}

// kept is File as it was, while a replacement is not finished.
func (t *Task) kept() string { return t.source().BeforeReplacement }

// Found reports whether the file, or its copy of an interrupted replacement, is there.
func (t *Task) Found(ctx context.Context) bool { return nodefiles.Any(ctx, t.Host, t.File, t.kept()) }

// load reads File, and refuses a member that this machine does not have.
func (t *Task) load(ctx context.Context) error {
	if t.isPod() { // a copy would start the old member again
		if err := nodefiles.CheckManifests(ctx, t.Host, etcdmember.PodName); err != nil {
			return err
		}
	}
	now, err := nodefiles.ReadIfExists(ctx, t.Host, t.File)
	if err != nil {
		return err
	}
	before, err := nodefiles.ReadIfExists(ctx, t.Host, t.kept())
	if err != nil {
		return err
	}
	original := before
	if before == nil {
		original = now
	}
	if err := t.setOld(original); err != nil {
		return err
	}
	if now != nil && string(now) != t.text {
		t.placed = t.writes(string(now))
		if !t.placed { // something else has changed it since
			if err := t.setOld(now); err != nil {
				return err
			}
		}
	}
	if name := t.old.Name(); name != t.Member {
		return faults.CodeUsage.Fault(fmt.Sprintf("the etcd member of this machine is %q, not %q", name, t.Member), nil, "run this on the machine of that member")
	}
	peer := t.old.PeerURL()
	t.address, err = netip.ParseAddr(etcd.HostOf(peer))
	if err != nil || etcd.PeerURL(t.address.String()) != peer {
		return faults.CodeUnsafe.Fault("hactl cannot replace a member with these settings",
			errors.New("--initial-advertise-peer-urls="+peer)).With(
			faults.Here.Run("on a control plane, begin with", "hactl reset"),
			faults.Say("then join it again"))
	}
	t.dial = t.Dial(path.Dir(path.Dir(t.old.Flag("trusted-ca-file"))), t.address.String())
	return nil
}

// setOld takes a content of File as the member that is to be replaced.
func (t *Task) setOld(content []byte) (err error) {
	t.text = string(content)
	t.old, err = t.source().Parse(content)
	return err
}

// others returns client URLs of other members.
func (t *Task) others(context.Context) ([]string, error) {
	named := membership.Flags(t.old.Flag).ClientURLs()
	urls := slices.DeleteFunc(append(named, t.Endpoints...), func(u string) bool {
		host := etcd.HostOf(u)
		return host == "" || host == t.address.String()
	})
	if len(urls) == 0 {
		return nil, faults.CodeUsage.Fault("this machine knows no other member of etcd", nil).With(
			faults.Here.Run("name one that runs", "hactl etcd member replace "+t.Member+" https://ADDRESS:2379"))
	}
	return urls, nil
}

// broken reports whether the new member of an earlier run had its vote, and does not work any more:
// only the last step of that run was missing, and now the new member has to be replaced.
func (t *Task) broken(ctx context.Context) (broken bool) {
	_ = t.ask(ctx, func(c etcd.Cluster) error { // if nobody answers, the earlier run continues, and says so
		r, err := etcd.ConfirmHealth(ctx, c)
		broken = slices.ContainsFunc(r.Members, func(m etcd.MemberHealth) bool { return t.isOwn(m) && !m.Learner && !works(m) })
		return err
	})
	return broken
}

func (t *Task) isOwn(m etcd.MemberHealth) bool { return m.HasPeer(etcd.PeerURL(t.address.String())) }

func works(m etcd.MemberHealth) bool {
	return m.Err == nil && !m.Learner && !slices.Contains(m.Alarms, "CORRUPT")
}

// check returns the ID of this machine's member, zero if etcd does not list it. It refuses a
// replacement that etcd would not survive, and that of a member that works or is of another machine.
func (t *Task) check(ctx context.Context) (id uint64, err error) {
	data, _, _ := membership.ReadOwner(ctx, t.Host, t.old.LogDir()) // damaged data may not say whose it is
	err = t.ask(ctx, func(c etcd.Cluster) error {
		r, err := t.healthAfterElection(ctx, c)
		if err != nil {
			return err
		}
		isOwn := func(m etcd.Member) bool { return t.isOwn(etcd.MemberHealth{Member: m}) }
		seen := outage.Glance(ctx, c, r)
		if t.Force { // otherwise only a member that does not work is replaced
			seen.Watch(ctx, c)
		}
		verdict := seen.Picture(t.Member, isOwn).Without(survival.Loss{Host: t.Member, Parts: survival.Membership})
		working, taken := false, false
		r.Members = slices.DeleteFunc(slices.Clone(r.Members), func(m etcd.MemberHealth) bool {
			hasMoved := m.Err != nil && data != nil && data.Member == m.ID // etcd lists it at its old address
			own := t.isOwn(m) || hasMoved
			if own {
				id, working = m.ID, works(m)
				taken = m.Err == nil && data != nil && data.Member != m.ID
			}
			return own
		})
		all, healthy := r.Voters()
		switch {
		case taken:
			return faults.CodeUnsafe.Fault("another machine has the etcd member at "+t.address.String(),
				fmt.Errorf("it is member %x, and the data here is of member %x", id, data.Member),
				"if the member of this machine was removed earlier, let the machine join again, with its present address")
		case all == 0:
			return faults.CodeUnsafe.Fault("no other member of etcd has the data", nil, "add a member first", "or restore a snapshot: hactl etcd snapshot list")
		case !r.HasQuorum() || !r.MayAdd():
			return faults.CodeUnsafe.Fault(fmt.Sprintf("etcd cannot replace a member now: %d of the %d others answer", healthy, all), nil,
				"bring back "+etcd.Describe(etcd.Others(r.Dead(), 0)...)+", "+again)
		case verdict.Refuses():
			return faults.CodeUnsafe.Fault("etcd would lose its quorum without this member: "+textfile.Foreign(verdict.Why), nil, verdict.Fixes...)
		case working && !t.Force:
			return faults.CodeUnsafe.Fault("etcd member "+t.Member+" works", nil, "to replace it all the same: --force")
		}
		return t.member().CheckSpace(ctx, r) // the old data stays
	})
	return id, err
}

// ask runs f with a connection to the other members.
func (t *Task) ask(ctx context.Context, f func(etcd.Cluster) error) error {
	urls, err := t.others(ctx)
	if err != nil {
		return err
	}
	cluster, hangUp, err := t.dial(ctx, urls)
	if err != nil {
		return err
	}
	if err = f(cluster); errors.Is(err, etcd.ErrUnreachable) {
		err = t.member().Words.Unreachable(urls, err)
	}
	return errors.Join(err, hangUp())
}

func replace(ctx context.Context, t *Task) error {
	if t.Turn.API != nil {
		held, end, err := t.Turn.Hold(ctx)
		if err != nil {
			return err
		}
		defer end()
		ctx = held
	}
	if !t.placed {
		if err := t.evict(ctx); err != nil {
			return err
		}
	}
	if err := t.member().Apply(ctx); err != nil {
		return err
	}
	return t.Host.Remove(ctx, t.kept())
}

// evict stops the old member, removes it from etcd and moves its data aside. If it does not
// stop, or etcd has come to need it, it starts again.
func (t *Task) evict(ctx context.Context) error {
	id, err := t.check(ctx)
	if err != nil && !errors.Is(err, etcd.ErrClusters) {
		return err
	}
	if t.Force && id != 0 { // or clients would wait for an election; if that fails, they do
		_ = t.ask(ctx, func(c etcd.Cluster) error { return c.MoveLeader(ctx, id, 0) })
	}
	if err := t.Host.WriteFile(ctx, t.kept(), []byte(t.text), 0o600); err != nil {
		return err
	}
	workflow.Report(ctx, "stopping the member")
	configured := nodefiles.Any(ctx, t.Host, t.File)
	if err = t.halt(ctx); err == nil {
		id, err = t.check(ctx)
	} else if !configured { // an earlier run may have moved its data: it would found an empty cluster
		return err
	}
	if err == nil && id != 0 {
		err = t.ask(ctx, func(c etcd.Cluster) error { return t.remove(ctx, c, id) })
	}
	if err != nil {
		ctx := context.WithoutCancel(ctx)
		return errors.Join(err, t.start(ctx, t.text), t.Host.Remove(ctx, t.kept()))
	}
	t.Backup, err = nodefiles.SetAside(ctx, t.Host, t.old.DataDir(), t.old.LogDir(), t.Now())
	if err == nil && t.Backup != "" {
		workflow.Report(ctx, "the old data of etcd is now in "+t.Backup)
	}
	return err
}

func (t *Task) remove(ctx context.Context, c etcd.Cluster, id uint64) error {
	if err := membership.Remove(ctx, c, id, "etcd removes the old member", t.Timeouts.Etcd); err != nil {
		return err
	}
	// An alarm of the old member would still stop all clients.
	if err := c.Disarm(ctx); err != nil {
		workflow.Warn(ctx, "run this if etcd refuses writes: hactl etcd alarm disarm: "+err.Error())
	}
	return nil
}

// member returns the new member for package membership.
func (t *Task) member() *membership.Member {
	logs := "see what etcd says: crictl logs $(crictl ps -a --name etcd -q | head -1)"
	if !t.isPod() {
		logs = "see what etcd says: journalctl -eu " + path.Base(t.File)
	}
	status := "hactl etcd status"
	return &membership.Member{
		Name: t.Member, Address: t.address, Files: t.Host, Disk: t.Host, DataDir: t.old.DataDir(), LogDir: t.old.LogDir(),
		Timeouts: t.Timeouts, Now: t.Now, Find: t.others, Dial: t.dial, Machine: t.machine(), Made: &t.made,
		Words: membership.Words{
			Machine: "machine", Peer: "machine with a member", Again: again, Remove: t.Remove, Leave: t.Remove + " " + t.Member,
			Lost: faults.Say("find out who removed it"), Address: "another address", Directory: "--data-dir of etcd",
			MakeRoom: faults.Offer(faults.Here.Run("", etcd.SetAside(t.old.DataDir()))),
			Logs:     faults.Words(logs), PeerLogs: status, Reach: []string{"see which members answer: " + status},
		},
	}
}
