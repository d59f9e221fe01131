package etcdhost

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/etcdupgrade"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/workflow"
)

// Upgrade takes this host's member one step towards a version.
type Upgrade struct {
	*Task
	// Goal is a version of etcd, or the tag of its image.
	Goal string
	// Fallback, if set, becomes the goal if the download of Goal fails.
	Fallback string
	// OwnProgram is the etcd that hactl may replace. Stage downloads another release of it into a
	// directory, which the function removes.
	OwnProgram string
	Stage      func(ctx context.Context, tag string) (dir string, remove func(context.Context) error, err error)
	// Images pulls that of a static pod.
	Images cri.Runtime
	// Save saves a snapshot to a new file; nil means none.
	Save func(ctx context.Context, file string) error

	// From and To are the versions before and after the step, and the same if there is none.
	From, To string
	// Snapshot is the file that Save has written.
	Snapshot string
	// Members are as the last phase has seen them.
	Members []etcd.MemberHealth

	flags       membership.Flags
	commandLine []string
	resumes     bool // an earlier run has installed To
	staged      string
	unstage     func(context.Context) error
}

// UpgradePhases are those of etcd upgrade, in order.
func UpgradePhases() []workflow.Phase[Upgrade] {
	unlessNew := func(u *Upgrade) string {
		switch {
		case u.From == u.To:
			return "the member stays at " + u.From
		case u.resumes:
			return "an earlier run has done that"
		case u.Imagined:
			return "a dry run"
		}
		return ""
	}
	return []workflow.Phase[Upgrade]{
		{Name: "preflight", Title: "choose the next version, by etcd's rules", Reads: []string{"member list and health of etcd"}, Apply: chooseStep},
		{Name: "download", Title: "download and verify the release", Skip: unlessNew, Apply: fetchOrFallBack, Undo: dropStaged},
		{Name: "snapshot", Title: "save a snapshot", Skip: unlessNew, Apply: saveSnapshot},
		{Name: "member", Title: "restart the member with the release", Apply: switchMember, Skip: func(u *Upgrade) string {
			if u.resumes && !u.Imagined {
				return ""
			}
			return unlessNew(u)
		}},
	}
}

// withCluster calls f with a connection to all members that this host knows.
func (u *Upgrade) withCluster(ctx context.Context, f func(etcd.Cluster) error) error {
	cluster, hangUp, err := u.dial(ctx, u.Endpoints)
	if err != nil {
		return err
	}
	defer func() { _ = hangUp() }()
	return f(cluster)
}

func (u *Upgrade) health(ctx context.Context) (r etcd.Report, err error) {
	err = u.withCluster(ctx, func(c etcd.Cluster) error {
		r, err = etcd.ConfirmHealth(ctx, c)
		return err
	})
	u.Members = r.Members
	return r, err
}

func (u *Upgrade) isOwn(m etcd.MemberHealth) bool { return m.HasPeer(u.PeerURL()) }

func chooseStep(ctx context.Context, u *Upgrade) (err error) {
	if u.flags, err = u.liveFlags(ctx); err != nil {
		return err
	}
	if u.From, u.To, err = u.versions(ctx); err != nil {
		return err
	}
	if u.resumes = u.From != u.To; u.resumes {
		return nil
	}
	r, err := u.health(ctx)
	if err != nil {
		return u.words().Unreachable(u.Endpoints, err)
	}
	if i := slices.IndexFunc(r.Members, u.isOwn); i >= 0 && r.Members[i].Err == nil && release.Compare(r.Members[i].Version, u.From) != 0 {
		u.From, u.resumes = r.Members[i].Version, true // a package manager has installed it
		return u.judge(r)
	}
	if u.To = etcdupgrade.Next(u.From, u.Goal, etcdupgrade.Versions(r)); release.Older(u.Goal, u.From) {
		u.To = u.Goal
	}
	if u.From == u.To {
		return nil
	}
	if u.Runtime == Systemd && u.Program != u.OwnProgram {
		return faults.CodeUnsafe.Fault("hactl has not installed "+u.Program+", so it does not replace it", nil,
			"install etcd "+u.To+" in the same way, without restarting it, "+sameAgain)
	}
	return u.judge(r)
}

// judge refuses a step that etcd's rules or its health forbid.
func (u *Upgrade) judge(r etcd.Report) error {
	for _, m := range r.Members {
		if m.Err != nil || m.Learner || len(m.Alarms) > 0 {
			return faults.CodePreflight.Fault("etcd member "+m.Title()+" is not a healthy voting member", m.Err, "see what is wrong: hactl etcd status", sameAgain)
		}
	}
	if err := etcdupgrade.Judge(u.From, u.To, r); err != nil {
		if fault, is := errors.AsType[*faults.Fault](err); is {
			fault.Fixes = faults.Offer(
				faults.ChosenHost.Run("upgrade all members one step at a time", "hactl etcd upgrade VERSION"),
				faults.Here.Run("to go back a minor version, restore a snapshot", "hactl recover --snapshot FILE"))
		}
		return err
	}
	_, err := u.command(u.From, u.To)
	return err
}

func fetchOrFallBack(ctx context.Context, u *Upgrade) error {
	err := fetch(ctx, u)
	if err == nil || u.Fallback == "" || u.To != u.Goal || ctx.Err() != nil {
		return err
	}
	workflow.Warn(ctx, "this host goes on without etcd "+u.Goal+": "+err.Error())
	if !release.Older(u.From, u.Fallback) {
		u.Goal, u.To = u.From, u.From
		return dropStaged(ctx, u)
	}
	u.Goal, u.To = u.Fallback, u.Fallback
	return fetch(ctx, u)
}

func fetch(ctx context.Context, u *Upgrade) (err error) {
	if u.Runtime == StaticPod {
		return u.pull(ctx)
	}
	if u.staged, u.unstage, err = u.Stage(ctx, u.To); err != nil {
		return err
	}
	said, err := u.versionOf(ctx, u.staged+"/etcd")
	if err == nil && release.Compare(said, u.To) != 0 {
		err = faults.CodeFailed.Fault(fmt.Sprintf("the download of etcd %s reports the version %q", u.To, said), nil, "correct the mirror, "+sameAgain)
	}
	return err
}

func dropStaged(ctx context.Context, u *Upgrade) error {
	if u.unstage == nil {
		return nil
	}
	return u.unstage(context.WithoutCancel(ctx))
}

// upgradeSnapshot has the data from before the latest step. It is not encrypted: all that it holds is
// on this host anyway.
const upgradeSnapshot = "/var/lib/hactl/before-etcd-upgrade.snapshot"

// saveSnapshot removes the earlier one only afterwards.
func saveSnapshot(ctx context.Context, u *Upgrade) error {
	const next = upgradeSnapshot + ".new"
	if u.Save == nil {
		return nil
	}
	if err := u.Host.Remove(ctx, next); err != nil {
		return err
	}
	if err := u.Save(ctx, next); err != nil {
		return err
	}
	u.Snapshot = upgradeSnapshot
	return errors.Join(u.Host.Remove(ctx, upgradeSnapshot), u.Host.Rename(ctx, next, upgradeSnapshot))
}

// raftSnapshot makes the member write the one that its next version needs.
func (u *Upgrade) raftSnapshot(ctx context.Context) error {
	if minor, _ := release.Etcd(u.To).Record(); !minor.RaftSnapshot || etcdupgrade.Minors(u.From, u.To) <= 0 || u.runs(ctx, u.From) != nil {
		return nil
	}
	return u.withCluster(ctx, func(c etcd.Cluster) error {
		log, ok := c.(etcdupgrade.Log)
		if !ok {
			return errors.New("this client of etcd cannot make it write a raft snapshot")
		}
		return etcdupgrade.ForceSnapshot(ctx, u.Host, u.flags, u.From, log)
	})
}

// runs returns an error unless this host's member answers with a version.
func (u *Upgrade) runs(ctx context.Context, version string) error {
	return u.withCluster(ctx, func(c etcd.Cluster) error {
		r, err := etcd.AwaitHealth(ctx, c)
		if u.Members = r.Members; err != nil {
			return err
		}
		i := slices.IndexFunc(r.Members, u.isOwn)
		switch {
		case i < 0:
			return errors.New("etcd does not list this host's member")
		case r.Members[i].Err != nil:
			return r.Members[i].Err
		case release.Compare(r.Members[i].Version, version) != 0:
			return fmt.Errorf("the member runs %s", textfile.Foreign(r.Members[i].Version))
		}
		return nil
	})
}

func switchMember(ctx context.Context, u *Upgrade) error {
	if u.runs(ctx, u.To) != nil {
		if err := u.raftSnapshot(ctx); err != nil {
			return err
		}
		if err := u.RestartInTurn(ctx, u.try); err != nil {
			return err
		}
	}
	return errors.Join(u.Host.Remove(ctx, u.previous()), dropStaged(ctx, u))
}

// try starts the member with the new release, or else with the previous one.
func (u *Upgrade) try(ctx context.Context) error {
	failed := u.install(ctx)
	if failed == nil {
		failed = u.start(ctx, u.From, u.To)
	}
	if failed == nil || ctx.Err() != nil {
		return failed
	}
	what := "the member does not work with etcd " + u.To
	if !u.mayGoBack(ctx) {
		return faults.CodeFailed.Fault(what, failed, append(u.logs(), sameAgain)...).With(
			faults.Here.Run("to go back, restore a snapshot", "hactl recover --snapshot FILE"))
	}
	workflow.Report(ctx, "going back to "+u.From)
	if err := u.goBack(ctx); err != nil {
		return faults.CodeFailed.Fault(what+", nor with "+u.From+" again", errors.Join(failed, err), append(u.logs(), sameAgain)...)
	}
	return faults.CodeFailed.Fault(what+"; it runs "+u.From+" again", errors.New(failed.Error()), u.logs()...)
}

// mayGoBack reports whether the previous release still reads the data. etcd changes its format only
// when all members have the new minor version.
func (u *Upgrade) mayGoBack(ctx context.Context) bool {
	if _, err := u.Host.Stat(ctx, u.previous()); err != nil {
		return false
	}
	if etcdupgrade.Minors(u.From, u.To) == 0 {
		return true
	}
	r, _ := u.health(ctx)
	return slices.ContainsFunc(r.Members, func(m etcd.MemberHealth) bool {
		return m.Err == nil && etcdupgrade.Minors(m.Version, u.From) == 0
	})
}
