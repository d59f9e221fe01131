package clustertest

import (
	"maps"
	"slices"
	"time"

	"github.com/hactl/hactl/internal/nodeinfo"
)

// progress is how far the data of an etcd cluster has come. Its revision grows when the data or the Nodes change.
type progress struct {
	revision int64
	data     string
	nodes    int
	// at is when it last had a quorum.
	at time.Time
}

// held is what a member has that has missed its cluster's quorum.
type held struct {
	progress
	clusterID string
	nodeList  map[string]*Node
}

// PowerOff switches a machine off. Its member has only the present data and Nodes until it runs in a quorum again.
// Setting Off does the same from the next command or Write on.
func (w *World) PowerOff(host string) {
	w.replicate()
	w.Machines[host].Off = true
	w.replicate()
}

// Lags reports whether a host's member lacks changes of its cluster.
func (w *World) Lags(host string) bool {
	behind := w.behind(w.Machines[host])
	return behind != nil && behind.revision < w.progress[behind.clusterID].revision
}

// etcdWithID returns the present cluster or a former one.
func (w *World) etcdWithID(id string) formerEtcd {
	if id == w.etcdID {
		return formerEtcd{members: w.Members, nodes: w.Nodes, data: w.Data}
	}
	return w.former[id]
}

// replicate lets the members that run in a quorum catch up, and the others fall behind.
func (w *World) replicate() {
	for _, id := range append(slices.Collect(maps.Keys(w.former)), w.etcdID) {
		cluster := w.etcdWithID(id)
		var running, missing []*Machine
		for name := range cluster.members {
			switch m := w.Machines[name]; {
			case m == nil || m.Etcd.ClusterID != id:
			case m.runs() && !m.MemberDown:
				running = append(running, m)
			default:
				missing = append(missing, m)
			}
		}
		if 2*len(running) <= len(cluster.members) {
			continue
		}
		now := progress{revision: w.progress[id].revision, data: cluster.data, nodes: len(cluster.nodes), at: time.Now()}
		if before := w.progress[id]; before.data != now.data || before.nodes != now.nodes {
			now.revision++
		}
		w.progress[id] = now
		for _, m := range running {
			m.behind = nil
		}
		for _, m := range missing {
			if w.behind(m) == nil {
				m.behind = &held{progress: now, clusterID: id, nodeList: maps.Clone(cluster.nodes)}
			}
		}
	}
}

// behind returns nil for a machine without data, or whose member has all of its cluster's.
func (w *World) behind(m *Machine) *held {
	if m.behind == nil || m.behind.clusterID != m.Etcd.ClusterID {
		return nil
	}
	return m.behind
}

// heldBy returns what a machine's member has.
func (w *World) heldBy(m *Machine) held {
	if behind := w.behind(m); behind != nil {
		return *behind
	}
	return held{progress: w.progress[m.Etcd.ClusterID], nodeList: w.etcdWithID(m.Etcd.ClusterID).nodes}
}

// membersAhead counts those of the machine's cluster whose logs are longer.
func (p *process) membersAhead() (n uint64) {
	for _, m := range p.Machines {
		if m.Etcd.ClusterID == p.m.Etcd.ClusterID && p.heldBy(m).revision > p.heldBy(p.m).revision {
			n++
		}
	}
	return n
}

// extent is what --etcd-data reads.
func (p *process) extent() *nodeinfo.Extent {
	own := p.heldBy(p.m)
	e := &nodeinfo.Extent{Revision: own.revision, Begin: p.created, End: own.at, Nodes: slices.Sorted(maps.Keys(own.nodeList))}
	e.Pods = slices.Collect(maps.Keys(p.m.pods.member))
	for _, m := range p.Machines {
		for _, pod := range m.Pods {
			isOldEnough := p.behind(p.m) == nil || !pod.Created.After(own.at)
			if pod.UID == "" && isOldEnough {
				e.Pods = append(e.Pods, pod.fullName())
			}
		}
	}
	slices.Sort(e.Pods)
	return e
}

// keepOwnNodes leaves a cluster that is rebuilt from a member's data only the Nodes which that data has.
func (p *process) keepOwnNodes() {
	behind := p.behind(p.m)
	if behind == nil || p.has("--snapshot") {
		return
	}
	p.Nodes = maps.Clone(behind.nodeList)
	for name, m := range p.Machines {
		m.Remembers.PodRange = m.Remembers.PodRange || m.isNode() && p.Nodes[name] == nil
	}
}

// CutPower is PowerOff during a run, whose connections to the machine break. Call it within Machine.Hinder.
func (w *World) CutPower(host string) {
	w.PowerOff(host)
	m := w.Machines[host]
	m.holder = ""
	for l := range m.links {
		l.cut()
	}
}
