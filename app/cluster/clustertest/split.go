package clustertest

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// The IDs that etcdutl gives every member which it restores with its defaults.
const (
	restoredCluster = "cdf818194e3a8c32"
	restoredMember  = "8e9e05c52164694d"
)

// formerEtcd is a cluster that a recovery has replaced, and of which machines may still have the data.
type formerEtcd struct {
	members map[string]bool
	nodes   map[string]*Node
	data    string
	records []byte
}

// RestoreByHand restores a snapshot with etcdutl on one host. Its member becomes a cluster of its own, which works,
// and which has a longer log than the others. They keep counting it as a member that does not answer.
func (w *World) RestoreByHand(host string) {
	e := &w.Machines[host].Etcd
	e.ClusterID = restoredCluster
	e.MemberID = restoredMember
	e.Term = 9
	e.Index = 9000
}

// DataOf returns World.Data as a host's member has it: "restored on HOST" after RestoreByHand, "" without any.
func (w *World) DataOf(host string) string {
	if behind := w.behind(w.Machines[host]); behind != nil {
		return behind.data
	}
	switch id := w.Machines[host].Etcd.ClusterID; id {
	case "":
		return ""
	case w.etcdID:
		return w.Data
	case restoredCluster:
		return "restored on " + host
	default:
		return w.former[id].data
	}
}

// runsApart reports whether a machine runs a member that was restored by hand.
func (m *Machine) runsApart() bool {
	return m.Etcd.ClusterID == restoredCluster && m.runs() && !m.MemberDown
}

// sideOf returns the cluster of a machine's member, with the hosts that answer as its members.
func (w *World) sideOf(m *Machine) split.Side {
	side := split.Side{ClusterID: m.Etcd.ClusterID, Voters: len(w.former[m.Etcd.ClusterID].members)}
	switch side.ClusterID {
	case w.etcdID:
		side.Voters = len(w.Members)
	case restoredCluster:
		side.Voters = 1
	}
	for _, name := range slices.Sorted(maps.Keys(w.Machines)) {
		other := w.Machines[name]
		belongs := other.Etcd.ClusterID == side.ClusterID && (side.ClusterID != restoredCluster || other == m)
		if belongs && other.runs() && !other.MemberDown {
			side.Hosts = append(side.Hosts, name)
		}
	}
	side.Quorum = side.Voters > 0 && len(side.Hosts) > side.Voters/2
	return side
}

// split returns what a node command sees if members that were restored by hand answer beside others, or nil.
func (w *World) split() *split.Split {
	var sides []split.Side
	counted := false
	for _, m := range w.Machines {
		if m.runsApart() || w.votes(m) && !counted {
			sides = append(sides, w.sideOf(m))
			counted = counted || w.votes(m)
		}
	}
	return split.New(sides, 0)
}

// addMembership adds what only --etcd-log reads.
func (p *process) addMembership(e *nodeinfo.Etcd) {
	if !e.HasData {
		return
	}
	side := p.sideOf(p.m)
	e.Voters = side.Voters
	e.Quorum = side.Quorum
	e.Misaddressed = e.ClusterID == restoredCluster
	e.Index -= p.membersAhead()
	for _, name := range slices.Sorted(maps.Keys(p.etcdWithID(e.ClusterID).members)) {
		member := nodeinfo.EtcdMember{Name: cmp.Or(p.Machines[name].MemberName, name), Address: p.Machines[name].Addresses[0]}
		e.Members = append(e.Members, member)
	}
}

// mayRecover returns why hactl recover leaves a machine's data alone.
func (p *process) mayRecover() error {
	if !p.has("--force-new-cluster") {
		if p.split() != nil {
			return refusal("members of another etcd cluster answer")
		}
		if p.MayFail() >= 0 || p.m.runsApart() {
			return refusal("etcd has a quorum")
		}
		return nil
	}
	if side := p.sideOf(p.m); side.Quorum && side.Voters > 1 {
		return refusal("etcd has a quorum")
	}
	return nil
}

// retireEtcd remembers the present cluster, whose members may return.
func (w *World) retireEtcd() {
	w.former[w.etcdID] = formerEtcd{maps.Clone(w.Members), maps.Clone(w.Nodes), w.Data, w.sharedRecords}
}

// turnTo makes a former cluster the present one. It ignores any other ID.
func (w *World) turnTo(id string) {
	next, isFormer := w.former[id]
	if !isFormer || id == w.etcdID || id == "" {
		return
	}
	if id < w.etcdID { // its revisions are lower than those that the nodes have seen
		w.setMemories(true)
	}
	w.retireEtcd()
	w.etcdID = id
	w.Members = next.members
	w.Nodes = next.nodes
	w.Data = next.data
	w.sharedRecords = next.records
}

// settle lets the clients turn to a former cluster if only that has a quorum.
func (w *World) settle() {
	w.replicate()
	if len(w.former) == 0 || w.MayFail() >= 0 {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(w.Machines)) {
		if m := w.Machines[name]; m.Etcd.HasData && w.sideOf(m).Quorum {
			w.turnTo(m.Etcd.ClusterID)
			return
		}
	}
}

// Write adds a text to the data of a host's member, and reports whether its cluster has acknowledged that.
func (w *World) Write(host, text string) bool {
	m := w.Machines[host]
	id := m.Etcd.ClusterID
	isMember := m.runs() && m.Etcd.HasData && !m.Unfinished
	isRestoredByHand := id == restoredCluster
	if !isMember || isRestoredByHand || !w.sideOf(m).Quorum {
		return false
	}
	w.replicate()
	defer w.replicate()
	if id == w.etcdID {
		w.Data += text
		return true
	}
	other := w.former[id]
	other.data += text
	w.former[id] = other
	return true
}

// PowerOn boots a machine, which starts whatever node stop has stopped.
func (w *World) PowerOn(host string) {
	w.replicate()
	defer w.replicate()
	m := w.Machines[host]
	m.Off = false
	m.stopped = false
	m.pods.isHeld = false
	m.Rebooted = m.ResumePending
	m.Remembers = Memories{PodRange: m.Remembers.PodRange}
}
