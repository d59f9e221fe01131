package plan

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/diagnosis"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/phases/health"
)

// checkLost refuses hosts on which the host and the cluster disagree, until the user decides.
func (a *applier) checkLost() {
	for _, h := range a.Answering(spec.Etcd, spec.ControlPlane, spec.Worker) {
		f := a.Facts(h)
		isExpected := a.Known(h) && !a.Lost(h)
		isUnlisted := a.State.Cluster != nil && !a.Known(h)
		switch {
		case a.Lost(h) && a.Known(h) && !f.Bare():
			if f.Serves() { // the same command may be running again, after it has replaced the host
				a.note("%s is kept despite --lost, because it answers and has its files; to remove it anyway, set absent: true",
					h.Name)
			}
		case f.Bare() && a.livesElsewhere(h):
			a.refuseElsewhere(h)
		case f.Bare() && isExpected && !a.wasReset(h):
			a.refuse(h, "the cluster lists it, but the machine has nothing of the cluster",
				"check its address", "if it was reinstalled: "+a.wayBack(h))
		case f.Joined() && isUnlisted && !h.Absent:
			a.refuse(h, "it has the files of a node, but the cluster does not list it",
				"to let it join again, first run there: "+advice.On(h.Name, "hactl reset"))
		}
	}
	for _, h := range where(a.Spec.Hosts, a.Silent) {
		if a.Lost(h) && a.livesElsewhere(h) {
			a.refuseElsewhere(h)
		}
	}
}

// recordLost notes that this etcd cluster goes on without the lost members. Unknown to it, they may have a cluster of
// their own, which no later advice may then prefer. Hosts that join later are told too, because etcd lacks that record.
func (a *applier) recordLost() {
	members := MembersOf(a.Spec, a.State)
	records := members.records()
	record := a.lossRecord(members)
	if record != nil {
		records = records.With(*record)
	}
	isDue := func(t step.Task) bool {
		h := a.HostNamed(t.Host)
		return record != nil || !h.Absent && a.Facts(h).Bare()
	}
	if len(records) > len(records.Recoveries()) {
		stage := step.Stage{Name: "record", Summary: "record which hosts are given up", Pace: step.Parallel}
		a.add(stage, where(a.spreadRecords(records, "it must know which hosts were given up"), isDue)...)
	}
}

// lossRecord returns the record of the members that this run gives up, or nil.
func (a *applier) lossRecord(members Members) *history.RecoveryRecord {
	sides := members.sides()
	if len(sides) != 1 || a.Spec.Cluster.Datastore != nil {
		return nil
	}
	lost := where(members.hosts(), func(h spec.Host) bool {
		isRecorded := !a.Known(h) && !sides[0].Lineage().GivenUp(h.Name).IsZero()
		return a.Lost(h) && a.Silent(h) && !isRecorded
	})
	if len(lost) == 0 {
		return nil
	}
	at := members.records().Next(members.Facts[sides[0].Hosts[0]].Time)
	return &history.RecoveryRecord{ClusterID: sides[0].ClusterID, Time: at, GivenUp: names(lost)}
}

// wayBack returns the command for an emptied machine that the cluster still lists. A repair neither
// sets up etcd hosts nor removes any host, and lets no control plane join beside a lost one.
func (a *applier) wayBack(h spec.Host) string {
	mayMeetLostMember := h.Role == spec.ControlPlane && len(a.Consent.Lost) > 0
	if h.Role.IsNode() && !h.Absent && !mayMeetLostMember {
		return diagnosis.RepairCommand
	}
	return "hactl cluster apply --lost " + strings.Join(append(slices.Clone(a.Consent.Lost), h.Name), ",")
}

// hasAddress reports whether the cluster's Node of a host has an address that the file gives it.
func (a *applier) hasAddress(h spec.Host) bool {
	address, _ := netip.ParseAddr(a.Nodes[h.Name].Address)
	return address == h.Address || slices.Contains(a.Spec.NodeAddresses(h), address)
}

// livesElsewhere reports whether another machine than the file's runs the Node with a host's name.
func (a *applier) livesElsewhere(h spec.Host) bool {
	return a.Nodes[h.Name].Ready && a.Nodes[h.Name].Address != "" && !a.hasAddress(h)
}

func (a *applier) refuseElsewhere(h spec.Host) {
	address := textfile.Foreign(a.Nodes[h.Name].Address)
	a.refuse(h, "the cluster's Node of this name is Ready, and has the address "+address,
		"in the file, give the host at "+h.Address.String()+" address: "+address,
		"if that machine has just been lost, wait a minute and run the same command again")
}

// wasReset reports whether only the last step of a host's removal is left.
func (a *applier) wasReset(h spec.Host) bool { return h.Absent && a.emptied(h) }

// emptied reports whether the machine at a Node's address is bare, which proves that Node dead.
func (a *applier) emptied(h spec.Host) bool {
	return a.Facts(h).Bare() && a.hasAddress(h)
}

// deadFirst orders hosts so that etcd does not lose members that vote while it counts dead ones.
func (a *applier) deadFirst(hosts []spec.Host) []spec.Host {
	return append(where(hosts, func(h spec.Host) bool { return !a.answers(h) }), where(hosts, a.answers)...)
}

// answers reports whether the cluster has heard from a host's kubelet or etcd member.
func (a *applier) answers(h spec.Host) bool {
	if h.Role == spec.Etcd {
		m := a.EtcdMember(h)
		return m != nil && m.Error == ""
	}
	return a.Nodes[h.Name].Ready || slices.ContainsFunc(a.State.Cluster.Status.Etcd.Members, func(m health.Member) bool {
		return m.Name == h.Name && m.Error == ""
	})
}
