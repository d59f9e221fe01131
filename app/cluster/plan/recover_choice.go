package plan

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/diagnosis"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

// nameSnapshot is the fix where no usable data is left. The hosts' disks or a bucket may still have a snapshot.
const nameSnapshot = "name a snapshot: --snapshot FILE, or a stored one: --snapshot latest"

// choose decides which data the cluster goes on with.
func (r *recoverer) choose() {
	sides := r.etcd.Split()
	side := r.keptSide(sides)
	isRestore := r.goesBack() || r.rollsBack() || r.Spec.Cluster.Datastore != nil
	if sides != nil && side == nil && !isRestore {
		r.refuseSplit()
		return
	}
	r.checkRecoverable()
	r.refuseFullDisks()
	switch {
	case r.refused():
	case r.rollsBack():
		r.chooseOldMajority()
	case r.Spec.Cluster.Datastore != nil:
		r.chooseDatastore()
	case side != nil:
		r.chooseSide(*side)
	case r.goesBack():
		r.chooseSnapshotOverData()
	case r.unfinished != nil && r.unfinished.Kind == history.GoingBack && r.from.File == "":
		r.fail(r.etcd.Refusal())
	default:
		r.chooseInOneEtcd()
	}
	if !r.refused() {
		r.weighSurvivor()
	}
}

// chooseInOneEtcd is choose where no usable data is given up.
func (r *recoverer) chooseInOneEtcd() {
	survivors := where(r.Answering(r.memberRole()), func(h spec.Host) bool {
		return r.Facts(h).Etcd.HasData && !isHalfMade(&r.Facts(h).Facts)
	})
	switch working := r.workingSide(survivors); {
	case working != nil:
		r.chooseWorkingSide(*working, survivors)
	case r.from.File != "" && r.refusesNewerThan(survivors):
	case r.memberRole() == spec.Etcd && (r.from.File != "" || len(survivors) == 0):
		fixes := []string{"restore a snapshot on one of them; see: hactl help recovery.md", "then add the others: hactl cluster apply"}
		if len(r.etcd.sides()) > 0 {
			fixes = []string{"leave out --snapshot", goBackFix}
		}
		r.fail(faults.CodeUsage.Fault("hactl cluster recovers etcd hosts only from their own data", nil, fixes...))
	case r.from.File != "":
		r.chooseSnapshot(history.LostData, survivors)
	default:
		r.chooseLatestLog(survivors)
	}
}

// damageOfData returns the damage to the members' data, as their hosts report it.
func damageOfData(s *spec.Spec, state *view.State) (list []nodeinfo.Damage) {
	for _, h := range s.Hosts {
		if f := state.Hosts[h.Name]; f != nil && damagedData(f) != nil {
			list = append(list, nodeinfo.Damage{Node: h.Name, Kind: nodeinfo.KindEtcdData})
		}
	}
	return list
}

// damagedData returns why the data of a host's member is of no use, or nil.
func damagedData(h *view.HostState) *nodeinfo.Damage {
	i := slices.IndexFunc(h.Damage, diagnosis.IsEtcdData)
	if i < 0 || h.Etcd.Recovering {
		return nil
	}
	return new(diagnosis.Printable(h.Damage[i]))
}

// whyDamaged returns the evidence for the damaged data of some hosts, nil if there is none.
func (r *recoverer) whyDamaged(hosts []spec.Host) error {
	var list []error
	for _, h := range hosts {
		if d := damagedData(r.Facts(h)); d != nil {
			list = append(list, errors.New(h.Name+": "+strings.Join(d.Evidence, "\n")))
		}
	}
	return errors.Join(list...)
}

// refuseFullDisks names a cause that a recovery would not remove, and that keeps the data intact.
func (r *recoverer) refuseFullDisks() {
	for _, h := range r.Present(r.memberRole()) {
		for _, d := range r.Facts(h).Damage {
			if d = diagnosis.Printable(d); d.Kind == nodeinfo.KindDisk && !r.Lost(h) {
				fault := faults.CodeUnsafe.Fault(d.Thing+" is full", errors.New(strings.Join(d.Evidence, "\n")))
				r.refusals.Add(h.Name, fault.With(d.Fix...))
			}
		}
	}
}

// workingSide returns the only side if it has a quorum, or nil.
func (r *recoverer) workingSide(survivors []spec.Host) *split.Side {
	works := func(h spec.Host) bool {
		if h.Role == spec.ControlPlane {
			return r.seen.State.Cluster != nil && r.seen.State.Cluster.Via == h.Name
		}
		m := r.seen.EtcdMember(h)
		return m != nil && m.Error == ""
	}
	working := where(survivors, func(h spec.Host) bool { return works(h) && !r.Facts(h).Etcd.Recovering })
	if len(working) == 0 {
		return nil
	}
	side := split.Side{Hosts: names(working)}
	if sides := r.etcd.sides(); len(sides) > 0 {
		side = sides[0]
	}
	side.Quorum = true
	return &side
}

func (r *recoverer) checkRecoverable() {
	if r.Spec.Cluster.Etcd.Local == nil && r.memberRole() != spec.Etcd && r.Spec.Cluster.Datastore == nil {
		r.fail(faults.CodeUsage.Fault("hactl cluster recovers only an etcd whose hosts are in the file", nil,
			"recover it on its own host; see: hactl help recovery.md"))
	}
	for _, h := range where(r.Spec.Hosts, r.Silent) {
		if h.Role == r.memberRole() && !r.Lost(h) {
			r.refuseSilentMember(h)
		} else if !h.Absent && r.Lost(h) {
			r.note("once %s is reinstalled: hactl cluster apply --lost %[1]s; if it will not be, set absent: true for it", h.Name)
		} else if !h.Absent && r.State.Faults[h.Name] != nil {
			r.note("%s cannot be used; when that is mended: hactl cluster apply", h.Name)
		} else if !h.Absent {
			r.note("%s does not answer; when it is back or replaced: hactl cluster apply", h.Name)
		}
	}
	if len(r.Present(spec.ControlPlane)) == 0 {
		r.fail(faults.CodeUnsafe.Fault("no control plane of the file answers", nil, "add a new one to the file"))
	}
}

// refuseSilentMember asks for the operator's word that a host stays off.
func (r *recoverer) refuseSilentMember(h spec.Host) {
	what := "it may have newer data, or still serve clients"
	fix := "or make sure that it stays off, and add: --lost " + h.Name
	if r.silence().StaysOff(h.Name) {
		what = "it may still serve clients"
		fix = strings.TrimPrefix(fix, "or ")
	}
	r.refusals.Add(h.Name, faults.CodeUnsafe.Fault(what, errors.New(r.State.Silent[h.Name]), append(r.comeBack(h), fix)...))
}

// chooseLatestLog compares logs as an election does, so that no confirmed write is lost.
func (r *recoverer) chooseLatestLog(survivors []spec.Host) {
	usable := where(survivors, func(h spec.Host) bool { return damagedData(r.Facts(h)) == nil })
	intact := where(usable, func(h spec.Host) bool { return !r.Lost(h) })
	gone := where(r.Spec.Hosts, func(h spec.Host) bool {
		isUnusable := r.Facts(h) != nil && !h.Absent && !slices.Contains(names(usable), h.Name)
		return h.Role == r.memberRole() && (r.Lost(h) || isUnusable)
	})
	interrupted := where(survivors, func(h spec.Host) bool { return r.Facts(h).Etcd.Recovering })
	switch {
	case len(survivors) == 0:
		r.fail(faults.CodeUnsafe.Fault("no control plane has data of etcd", nil, nameSnapshot))
	case len(usable) == 0:
		r.fail(faults.CodeUnsafe.Fault("the data of every member that answers is damaged", r.whyDamaged(survivors),
			nameSnapshot, "without one, see what can be saved: "+advice.On(survivors[0].Name, "hactl recover --dry-run")))
	case len(interrupted) > 0:
		r.rebuildOn(interrupted[0], history.LostQuorum, fromLog, "its recovery was interrupted")
	case len(intact) > len(gone) && r.unfinished != nil && len(r.etcd.sides()) > 0: // no repair would run
		r.keep(r.etcd.sides()[0], r.kindKeeping(names(intact)))
	case len(intact) > len(gone):
		r.fail(faults.CodeUnsafe.Fault("most members have their data, so etcd can regain its quorum", r.State.Unavailable,
			"see what is wrong: hactl cluster status", "repair it: "+diagnosis.RepairCommand, "keep lost hosts in the file, and name them in --lost"))
	case len(intact) == 0:
		r.fail(faults.CodeUsage.Fault("--lost names every host that has data", nil, "leave out the one to keep"))
	default:
		for _, h := range where(survivors, func(h spec.Host) bool { return damagedData(r.Facts(h)) != nil }) {
			r.caveat("the data of " + h.Name + " is damaged, so writes that only the damaged members had are lost")
		}
		r.checkLogs(intact)
		lead := r.longestLog(intact)
		log := r.Facts(lead).Etcd
		r.rebuildOn(lead, r.kindKeeping(names(intact)), fromLog, fmt.Sprintf("its log ends last, at term %d and index %d", log.Term, log.Index))
	}
}

// kindKeeping returns the kind of a recovery that keeps the only data that is left, on some hosts. Nodes may have
// followed other data if an unfinished recovery had chosen that.
func (r *recoverer) kindKeeping(hosts []string) history.RecoveryKind {
	if r.unfinished == nil || r.unfinished.Kind == history.LostQuorum && slices.Contains(hosts, r.unfinished.Lead) {
		return history.LostQuorum
	}
	return history.EndOfSplit
}

// rebuildOn chooses a host for the new etcd. All other members join it.
func (r *recoverer) rebuildOn(lead spec.Host, kind history.RecoveryKind, how method, reason string) {
	r.setLead(lead)
	r.kind = kind
	r.rebuild = how
	r.reason = reason
	r.stale = r.usedHosts()
	r.continues = r.unfinished != nil && r.unfinished.Lead == lead.Name && r.unfinished.Kind == kind && r.hasSameSnapshot()
}

// usedHosts returns the hosts of etcd besides the lead that have something of the old cluster.
func (r *recoverer) usedHosts() []spec.Host {
	return where(r.Answering(r.memberRole()), func(h spec.Host) bool {
		return h.Name != r.lead.Name && (!r.Facts(h).Bare() || r.Facts(h).ResumePending)
	})
}

// awaitsCheck reports whether an earlier run of the same command has yet to pass its check.
func (r *recoverer) awaitsCheck(from Snapshot) bool {
	return slices.ContainsFunc(r.participants(), func(h spec.Host) bool {
		return r.Facts(h).Files[state.UncheckedFile] == digest(from.mark())
	})
}

// chooseWorkingSide refuses a recovery of an etcd that has a quorum, unless an earlier run has left something to do.
func (r *recoverer) chooseWorkingSide(side split.Side, survivors []spec.Host) {
	hasBegun := r.awaitsCheck(r.from) || r.unfinished != nil && r.from.File == ""
	isStopped := func(h spec.Host) bool { return r.Facts(h).ResumePending && !slices.Contains(side.Hosts, h.Name) }
	hasStale := slices.ContainsFunc(survivors, isStopped)
	isNewSnapshot := r.from.File != "" && !hasBegun
	followsAnother := hasStale || r.unfinished != nil || r.awaitsCheck(Snapshot{})
	switch apply := "to add or replace hosts: hactl cluster apply"; {
	case isNewSnapshot && followsAnother:
		r.refuseLaterSnapshot()
	case isNewSnapshot && len(r.joined(spec.ControlPlane)) > 0:
		r.fail(faults.CodeUnsafe.Fault("the cluster has a quorum, and the snapshot would replace its data",
			errors.New(r.from.loss(r.Facts(survivors[0]).Time)), goBackFix,
			"to get back only some objects: hactl help recovery.md get-objects-back"))
	case r.from.File != "" && r.unfinished != nil && !r.unfinished.Began.IsZero(): // or its record would be on this side
		r.refuseLaterSnapshot()
	case hasStale, r.unfinished != nil:
	case r.whyDamaged(survivors) != nil:
		r.fail(faults.CodeUnsafe.Fault("etcd has a quorum, so a damaged member can get its data from the others",
			r.whyDamaged(survivors), diagnosis.RepairCommand))
	case len(r.joined(spec.ControlPlane)) == 0:
		r.fail(noControlPlane("etcd has a quorum, but no control plane is left"))
	case r.seen.State.Cluster == nil: // apply would send the user back here
		r.fail(faults.CodeUnsafe.Fault("etcd has a quorum, so there is nothing to recover, but no API server works", r.State.Unavailable,
			"see what is wrong: hactl cluster status", "repair it: "+diagnosis.RepairCommand, "if certificates have expired: hactl cluster renew all"))
	case !hasBegun:
		if len(r.options.Lost) > 0 {
			apply += " --lost " + strings.Join(r.options.Lost, ",")
		}
		r.fail(faults.CodeUnsafe.Fault("the cluster has a quorum, so there is nothing to recover", nil, apply))
	case r.from.File != "" && !stemsFromSnapshot(side):
		r.refuseLaterSnapshot()
	}
	if r.refused() {
		return
	}
	if r.unfinished == nil && hasBegun {
		r.caveat(onlyTheRest)
	}
	if r.from.File != "" {
		r.keep(side, history.LostData)
		return
	}
	r.keep(side, r.kindKeeping(side.Hosts))
}

// stemsFromSnapshot reports whether a restore may have made a side.
func stemsFromSnapshot(side split.Side) bool {
	isRestore := func(r history.RecoveryRecord) bool { return r.ClusterID == side.ClusterID && r.Snapshot != "" }
	return slices.ContainsFunc(side.Lineage(), isRestore) || isUnrecorded(side)
}

// isUnrecorded reports whether a recovery of an earlier release seems to have made a side.
func isUnrecorded(side split.Side) bool {
	return side.History.Traces && len(side.Lineage().Recoveries()) == 0
}

const onlyTheRest = "an earlier run has recovered etcd, so this one keeps its data, and only does the rest"

func (r *recoverer) refuseLaterSnapshot() {
	r.fail(faults.CodeUnsafe.Fault("etcd has a quorum again, so hactl does not restore this snapshot", nil,
		"to keep the current data and finish the earlier recovery, leave out --snapshot", goBackFix))
}
