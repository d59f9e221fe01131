package plan

import (
	"cmp"
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

const (
	// RestoredFile names a snapshot on the host on which an earlier release was restoring it over data.
	RestoredFile = "/var/lib/hactl/restored-from"
	// wentBackMark is the content of UncheckedFile after going back, and earlierWentBackMark that of a release without records.
	wentBackMark        = "hactl cluster recover will check this node, once it has gone back to a snapshot.\n"
	earlierWentBackMark = "hactl cluster recover will check this node, after going back to a snapshot.\n"

	// RecoverySymptom is the code of the finding about an unfinished recovery.
	RecoverySymptom = "unfinished-recovery"

	recoverCommand  = "hactl cluster recover"
	rollBackCommand = recoverCommand + " --rollback"
	rollBackText    = "or, to go on with the data from before it"
)

// isPending reports whether a host has the mark of an operation.
func isPending(f *nodeinfo.Facts, op state.Op) bool {
	return slices.ContainsFunc(f.Pending, func(p nodeinfo.Pending) bool { return p.Operation == string(op) })
}

// isRestoring reports whether a control plane has begun to restore a snapshot, and has not succeeded.
func isRestoring(f *nodeinfo.Facts) bool {
	return isPending(f, state.Restore) || f.Unfinished && f.Journal == nodefiles.UseInit
}

// isHalfMade reports whether a host's data of etcd is on its way in or out, so that it cannot be kept as it is.
func isHalfMade(f *nodeinfo.Facts) bool { return isRestoring(f) || isPending(f, state.Reset) }

// isInterrupted reports whether a host is where only a recovery's stop, a reset or a rebuild leaves it.
func isInterrupted(f *nodeinfo.Facts) bool {
	return f.StoppedByRecovery || f.Etcd.Recovering || isHalfMade(f)
}

// trusted returns the facts of the control planes and etcd hosts, in the order of their names.
func (m Members) trusted() (hosts []string, facts []*nodeinfo.Facts) {
	hosts = names(where(m.Spec.Hosts, func(h spec.Host) bool { return !h.Role.Untrusted() && m.Facts[h.Name] != nil }))
	slices.Sort(hosts)
	for _, name := range hosts {
		facts = append(facts, m.Facts[name])
	}
	return hosts, facts
}

// MayBeRecovering reports whether Unfinished needs the quorum of each side, and the files of earlier releases.
func (m Members) MayBeRecovering() bool {
	_, facts := m.trusted()
	isMarked := func(f *nodeinfo.Facts) bool { return f.Recovery != nil || isInterrupted(f) }
	mayAwaitJoin := func(f *nodeinfo.Facts) bool { return !f.Etcd.HasData && f.Role == nodeinfo.None }
	return slices.ContainsFunc(facts, isMarked) || len(m.sides()) > 0 && !m.hasRecords() && slices.ContainsFunc(facts, mayAwaitJoin)
}

// current returns the latest recovery that a host has been told of, unless others show that it has ended.
func (m Members) current() (run *history.Recovery) {
	_, facts := m.trusted()
	for _, f := range facts {
		isLater := f.Recovery != nil && (run == nil || f.Recovery.Began.After(run.Began))
		knowsMore := f.Recovery != nil && run != nil && f.Recovery.Began.Equal(run.Began) && len(f.Recovery.Saved) > len(run.Saved)
		if isLater || knowsMore {
			run = f.Recovery
		}
	}
	if run == nil {
		return nil
	}
	// No host is stopped before all have the file, and none loses it before all have rejoined.
	hasFinished := func(host string) bool {
		f := m.Facts[host]
		return f != nil && f.Role != nodeinfo.Worker && f.Role != nodeinfo.None && !isInterrupted(f) && !f.Unfinished &&
			f.Recovery == nil && !isPending(f, state.ClusterRecovery)
	}
	isSuccessor := func(side split.Side) bool {
		latest := side.Lineage().Latest(side.ClusterID)
		return latest != nil && latest.Time.After(run.Began) && !isMadeBy(side, run) && !slices.Contains(run.Replaces, side.ClusterID)
	}
	if slices.ContainsFunc(run.Hosts, hasFinished) || slices.ContainsFunc(m.sides(), isSuccessor) {
		return nil
	}
	return run
}

// Unfinished returns the recovery that has begun and has not ended, or nil. Its Began is zero if an earlier
// release has begun it. One that has yet to stop anything, or that someone has undone by hand, does not count.
func (m Members) Unfinished() *history.Recovery {
	run := m.current()
	if run == nil {
		return m.ofEarlierRelease()
	}
	_, facts := m.trusted()
	hasOldData := slices.ContainsFunc(m.sides(), func(side split.Side) bool { return slices.Contains(run.Replaces, side.ClusterID) })
	isUntouched := hasOldData && !slices.ContainsFunc(facts, isInterrupted)
	if m.result(run) == nil && (isUntouched || m.isResumedByHand(run)) {
		return nil
	}
	return run
}

// isResumedByHand reports whether the old members have a quorum, although going back resets its lead only after their stop.
func (m Members) isResumedByHand(run *history.Recovery) bool {
	lead, old := m.Facts[run.Lead], m.oldMajority(run)
	isReset := lead != nil && lead.Role == nodeinfo.None && !lead.Etcd.HasData && !isInterrupted(lead)
	return run.Kind == history.GoingBack && isReset && old != nil && old.Quorum
}

// ofEarlierRelease returns what the marks of a release without RecoveryFile show of an unfinished recovery, or nil.
func (m Members) ofEarlierRelease() *history.Recovery {
	if m.hasRecords() {
		return nil
	}
	run := &history.Recovery{Voters: len(m.Spec.Present(memberRole(m.Spec)))}
	hosts, facts := m.trusted()
	for i, f := range facts {
		switch f.Files[state.UncheckedFile] {
		case "", digest(wentBackMark), digest(string(new(step.Plan).UncheckedMark())):
		case digest(Snapshot{}.mark()):
			run.Kind = cmp.Or(run.Kind, history.EndOfSplit)
		case digest(earlierWentBackMark):
			run.Kind = history.GoingBack
		default:
			run.Kind = cmp.Or(run.Kind, history.LostData)
		}
		if f.Files[RestoredFile] != "" {
			run.Lead = hosts[i]
		}
		if f.ResumePending {
			run.Hosts = append(run.Hosts, hosts[i])
			run.Replaces = append(run.Replaces, f.Etcd.ClusterID)
		}
	}
	if lead := m.Facts[run.Lead]; lead != nil && run.Kind == "" && (m.Split() != nil || isHalfMade(lead) || !lead.Etcd.HasData) {
		run.Kind = history.GoingBack // without the check, it has left no other mark
	}
	if run.Kind == history.LostData && m.Spec.Cluster.Datastore != nil {
		if !slices.ContainsFunc(facts, isHalfMade) { // that restore stops no host
			return nil
		}
		run.Kind = history.LostDatabase
	}
	awaitsJoins := run.Kind == history.GoingBack && m.result(run) != nil && len(m.result(run).Hosts) < run.Voters-len(m.silent())
	if run.Kind == "" || !slices.ContainsFunc(facts, isInterrupted) && !awaitsJoins {
		return nil
	}
	return run
}

func isMadeBy(side split.Side, run *history.Recovery) bool {
	return slices.ContainsFunc(side.Lineage(), func(r history.RecoveryRecord) bool { return r.Began.Equal(run.Began) })
}

// result returns the side that has the data which a recovery has chosen, if it needs no further rebuild. Run may be nil.
func (m Members) result(run *history.Recovery) *split.Side {
	if run == nil {
		return nil
	}
	for _, side := range m.sides() {
		if m.Facts[side.Hosts[0]].Etcd.Recovering {
			continue
		}
		isRecorded := !run.Began.IsZero() && (isMadeBy(side, run) || side.ClusterID == run.Made)
		if isRecorded || run.Began.IsZero() && m.isEarlierResult(side, run) {
			return &side
		}
	}
	return nil
}

// isEarlierResult is result for an earlier release. That wrote RestoredFile on a control plane before the restore,
// which leaves the journal of an init, and on an etcd host afterwards.
func (m Members) isEarlierResult(side split.Side, run *history.Recovery) bool {
	if run.Kind == history.GoingBack {
		lead := m.Facts[run.Lead]
		return slices.Contains(side.Hosts, run.Lead) && (lead.Role == nodeinfo.EtcdHost || lead.Journal == nodefiles.UseInit)
	}
	runs := func(other split.Side) bool {
		return slices.ContainsFunc(other.Hosts, func(host string) bool { return !m.Facts[host].ResumePending })
	}
	return side.Quorum && !m.Facts[side.Hosts[0]].Etcd.Misaddressed && !slices.ContainsFunc(m.besides(side), runs)
}

// begun returns the side that an interrupted recovery keeps, or nil. Without a record, it must be the only one in use.
func (m Members) begun() *split.Side {
	run := m.Unfinished()
	if side := m.result(run); side != nil {
		return side
	}
	if run != nil && (run.Snapshot != "" || run.Kind == history.GoingBack) {
		return nil
	}
	for _, side := range m.sides() {
		hasRival := slices.ContainsFunc(m.besides(side), func(other split.Side) bool { return other.Quorum })
		if run != nil && slices.Contains(side.Hosts, run.Lead) || m.Facts[side.Hosts[0]].Etcd.Recovering && !hasRival {
			return &side
		}
	}
	return nil
}

// oldMajority returns the side that has most of the members from before a recovery, or nil.
func (m Members) oldMajority(run *history.Recovery) *split.Side {
	for _, side := range m.sides() {
		wasInUse := side.ClusterID == run.Before || run.Began.IsZero() && slices.Contains(run.Replaces, side.ClusterID)
		if wasInUse && !m.Facts[side.Hosts[0]].Etcd.Recovering && 2*len(side.Hosts) > cmp.Or(side.Voters, run.Voters) {
			return &side
		}
	}
	return nil
}

// inUse returns the ID of the cluster that the operator has chosen last, or "" if that is in doubt. Run is unfinished, or nil.
func (m Members) inUse(run *history.Recovery) string {
	var side *split.Side
	switch s := m.Split(); {
	case m.begun() != nil:
		side = m.begun()
	case run != nil && !run.Began.IsZero():
		return run.Before
	case s != nil:
		side, _ = s.Advised()
	case len(m.sides()) > 0:
		side = &m.sides()[0]
	}
	if side == nil {
		return ""
	}
	return side.ClusterID
}

// saved returns the names of the snapshots with the data that a recovery has given up, or else the last one that has ended.
func (m Members) saved(run *history.Recovery) []string {
	if run != nil {
		return run.Saved
	}
	for _, side := range m.sides() {
		if latest := side.Lineage().Recoveries().Latest(side.ClusterID); latest != nil {
			return latest.Saved
		}
	}
	return nil
}
