package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/outage"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/wait"
)

// Words are the names of the machines and the commands that people type there.
type Words struct {
	Machine string // "node"
	// Peer is another machine that has a member: "control-plane node".
	Peer  string
	Again string // "then run the same join again"
	// Remove is the command that removes a member, without the member's name;
	// Leave is how to remove this machine's member.
	Remove, Leave string
	// Address and Directory are the flags or settings for another address and
	// another data directory of this machine.
	Address, Directory string
	// MakeRoom says how to move data away without losing it.
	MakeRoom faults.Fixes
	// Logs says where to find out why this machine's member does not start,
	// PeerLogs the same for another machine.
	Logs     faults.Fixes
	PeerLogs string
	// Reach says what to do if no member answers.
	Reach []string
	// Lost says what to do if this machine's member was removed.
	Lost faults.Action
}

// giveUp returns the fix that removes the member of a lost machine.
func (w Words) giveUp(condition string, m etcd.Member) faults.Action {
	return faults.ChosenHost.Run(condition+", on a healthy "+w.Peer, w.Removal(m)).GivingUp(m.Name).Then(w.Again)
}

// Removal returns the command that removes a member: by its name or, before its
// first start, by its address.
func (w Words) Removal(m etcd.Member) string {
	name := m.Name
	if name == "" && len(m.PeerURLs) > 0 {
		name = etcd.HostOf(m.PeerURLs[0])
	}
	return w.Remove + " " + name
}

func (m *Member) nameTaken(other etcd.Member) error {
	w := m.Words
	return faults.CodeUnsafe.Fault(fmt.Sprintf("etcd has another member with the name %s, at %s", m.Name, strings.Join(other.PeerURLs, ", ")),
		fmt.Errorf("this %s's address is %s: another %s has the name, or this one had another address", w.Machine, m.PeerURL(),
			w.Machine)).With(
		faults.ChosenHost.Run("if that member is gone for good, on a healthy "+w.Peer, w.Removal(other)), faults.Say(w.Again),
		faults.Say("if not, give this "+w.Machine+" another name: --node-name NAME"))
}

func (m *Member) addressTaken(other etcd.Member) error {
	w := m.Words
	return faults.CodeUnsafe.Fault(fmt.Sprintf("etcd member %s at %s is alive, but %s on this %s is empty", other.Name, m.PeerURL(), m.DataDir, w.Machine),
		fmt.Errorf("another machine uses this %s's address, or the member's data lies in another directory", w.Machine),
		"give this "+w.Machine+" its own address: "+w.Address,
		"or name the directory that has the data: "+w.Directory)
}

func (m *Member) foreignData(v View) error {
	why := fmt.Sprintf("its data is of member %x of cluster %x, which etcd does not list", v.Data.Member, v.Data.Cluster)
	if v.Report.ClusterID != 0 && v.Report.ClusterID != v.Data.Cluster {
		why = fmt.Sprintf("its data is of cluster %x, and this join is to cluster %x", v.Data.Cluster, v.Report.ClusterID)
	}
	return faults.CodeUnsafe.Fault(m.DataDir+" holds data of an etcd member that is not in the cluster", errors.New(why)).
		With(m.makeRoom()...)
}

func (m *Member) unreadableData(file string, err error) error {
	return faults.CodeUnsafe.Fault(fmt.Sprintf("%s holds data, and its owner cannot be determined", m.DataDir),
		fmt.Errorf("read %s: %w", file, err)).
		With(m.makeRoom()...)
}

func (m *Member) makeRoom() []faults.Action {
	return m.Words.MakeRoom.And(m.Words.Again)
}

func (m *Member) cannotReplace(v View, err error) error {
	fix := "bring the other members back first"
	if dead := etcd.Others(v.Report.Dead(), v.Own.ID); len(dead) > 0 { // else one died since
		fix += ": " + etcd.Describe(dead...)
	}
	return faults.CodeUnsafe.Fault(fmt.Sprintf("etcd member %s at %s has lost its data and cannot be replaced now", v.Own.Name, m.PeerURL()), err,
		fix, m.Words.Again)
}

// Unreachable is the fault of a cluster of which no member answers.
func (w Words) Unreachable(endpoints []string, err error) error {
	return faults.CodeFailed.Fault("no etcd member can be reached at "+strings.Join(endpoints, ", "), err,
		append(slices.Clone(w.Reach), w.Again)...)
}

func (w Words) deadMembers(dead []etcd.MemberHealth) error {
	list := etcd.Others(dead, 0)
	fixes := []faults.Action{faults.Say("bring it back, " + w.Again)}
	for _, m := range list {
		fixes = append(fixes, w.giveUp("or, if it is gone for good", m))
	}
	return faults.CodeFailed.Fault("an etcd member does not answer, so etcd takes no new one: "+etcd.Describe(list...),
		errors.New(strings.TrimPrefix(dead[0].Err.Error(), etcd.ErrUnreachable.Error()+": "))).With(fixes...)
}

func noQuorum(r etcd.Report, exit faults.Code, fixes ...string) error {
	all, healthy := r.Voters()
	return exit.Fault(fmt.Sprintf("etcd has no quorum: %d of %d voting members answer, and it takes %d", healthy, all, etcd.Quorum(all)),
		fmt.Errorf("no answer from %s", etcd.Describe(etcd.Others(r.Dead(), 0)...)), fixes...)
}

// CheckQuorum refuses an etcd that cannot change anything.
func CheckQuorum(r etcd.Report) error {
	if r.HasQuorum() {
		return nil
	}
	return noQuorum(r, faults.CodeUnsafe, "bring back the machine of one of these members", "to see which members answer: hactl status")
}

// Pause returns what clients would notice if one voting member of etcd paused, and how to
// prevent it; "" if they would notice nothing. The verb says what the member does:
// "restarts".
func Pause(r etcd.Report, verb string) (what string, fixes []string) {
	return AskPause(context.Background(), nil, r, verb)
}

// AskPause is Pause that also asks the cluster for the links between its members.
func AskPause(ctx context.Context, cluster etcd.Reporter, r etcd.Report, verb string) (what string, fixes []string) {
	seen := outage.Glance(ctx, cluster, r)
	seen.Watch(ctx, cluster)
	picture := seen.Picture("", nil)
	switch {
	case picture.Tolerance() > 0:
		return "", nil
	case len(picture.Members) == 1:
		return "this is the only member of etcd, so the whole cluster stands still while it " + verb, nil
	}
	verdict := survival.Verdict{Answer: survival.No, Need: survival.Quorum}
	verdict.Why, verdict.Fixes = picture.DescribeQuorum()
	return outage.Describe(verdict, verb)
}

// twoClusters is the fault of etcd.ErrClusters.
func twoClusters(err error) error {
	return faults.CodeUnsafe.Fault("not all members of etcd belong to the same cluster", err,
		"find the member that does not belong to this cluster, and stop it: hactl status on each machine")
}

func (w Words) tooManyLearners(ahead []etcd.Member, late *wait.TimeoutError) error {
	f := faults.CodeTimeout.Fault("etcd takes no further learner, and has one already: "+etcd.Describe(ahead...), late,
		"if a join is still running there, wait for it, "+w.Again)
	for _, m := range ahead {
		f.With(faults.ChosenHost.Run("if it was given up, on a healthy "+w.Peer, w.Removal(m)).Then(w.Again))
	}
	f.Fixes = f.Fixes.And(late.Fix()...)
	return f
}

// NotStarted is the fault of a member that was set up and does not start in time.
func (w Words) NotStarted(late *wait.TimeoutError) error {
	return w.tooLate(late, "this "+w.Machine+"'s etcd member does not start",
		"open port 2380 between this "+w.Machine+" and the other members, in both directions")
}

func (w Words) notInSync(late *wait.TimeoutError) error {
	return w.tooLate(late, "this "+w.Machine+"'s etcd member has started but does not get in sync",
		"open port 2380 between all members, in both directions")
}

// tooLate is the fault of a member that did not start in time.
func (w Words) tooLate(late *wait.TimeoutError, what, network string) error {
	return faults.CodeTimeout.Fault(what, late).With(w.Logs.And(network).And(late.Fix()...)...)
}

func (w Words) lostMember(err error) error {
	return faults.CodeFailed.Fault("this "+w.Machine+"'s etcd member was removed while it was joining", err).With(w.Lost.Then(w.Again))
}
