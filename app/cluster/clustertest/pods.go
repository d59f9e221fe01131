package clustertest

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/nodeinfo"
)

// podGrace is how long a pod takes to end. The pods of this file ignore SIGTERM.
const podGrace = 30 * time.Second

// placement is a pod in some data.
type placement struct{ uid, node string }

// placements has the pods of some data, by NAMESPACE/NAME. A value is never changed in place.
type placements map[string]placement

// statefulPods models pods with stable names: what the data says of them, and what controllers and kubelets do about that.
type statefulPods struct {
	// inCluster has the data of each etcd cluster by its ID, and inSnapshot that of each snapshot by its Data.
	inCluster, inSnapshot map[string]placements
	startedTwice          []string
}

// podMemories are the copies of the data that one machine has.
type podMemories struct {
	// member is what its etcd has stored, cache what its API server has seen last, and kubelet what that wants to run.
	member, cache, kubelet placements
	// isHeld says that only the kubelet is stopped.
	isHeld bool
}

// PlacePod gives a node the pod NAMESPACE/NAME of a StatefulSet. If that ran on another node, it has ended there. When its
// Node is deleted, a controller replaces it as soon as an API server serves that data. It does nothing and returns false
// unless that node, and each one that runs the pod, follows the present data.
func (w *World) PlacePod(name, node string) bool {
	w.reconcile()
	isOutOfReach := func(host string) bool {
		return !w.Machines[host].kubeletRuns() || w.apiOf(w.Machines[host]) != w.etcdID
	}
	if w.Nodes[node] == nil || slices.ContainsFunc(append(w.Copies(name), node), isOutOfReach) {
		return false
	}
	if w.pods.inCluster == nil {
		w.pods.inCluster = map[string]placements{}
	}
	for _, m := range w.Machines {
		m.Pods = slices.DeleteFunc(m.Pods, func(p Pod) bool { return p.fullName() == name })
	}
	w.place(w.etcdID, name, node)
	w.reconcile()
	return true
}

func (w *World) place(cluster, name, node string) {
	next := placements{}
	maps.Copy(next, w.pods.inCluster[cluster])
	next[name] = placement{uid: "uid-" + w.newID(), node: node}
	w.pods.inCluster[cluster] = next
}

// Copies returns the hosts on which a pod runs now, sorted. Call it between runs, or within After.
func (w *World) Copies(name string) (hosts []string) {
	for host, m := range w.Machines {
		for _, p := range m.Pods {
			if !m.Off && p.fullName() == name && p.runs() {
				hosts = append(hosts, host)
			}
		}
	}
	slices.Sort(hosts)
	return hosts
}

// StartedTwice describes each start of a pod while another host ran it, since the last call. It includes those of
// machines that have just returned.
func (w *World) StartedTwice() []string {
	w.reconcile()
	list := w.pods.startedTwice
	w.pods.startedTwice = nil
	return list
}

func (p Pod) fullName() string { return p.Namespace + "/" + p.Name }

func (p Pod) runs() bool { return p.ends.IsZero() || time.Now().Before(p.ends) }

func (m *Machine) isNode() bool { return m.Role == nodeinfo.Worker || m.Role == nodeinfo.ControlPlane }

func (m *Machine) kubeletRuns() bool { return m.isNode() && m.runs() && !m.pods.isHeld }

// apiOf returns the ID of the etcd cluster whose data a node's kubelet gets, "" if no API server gives it any.
func (w *World) apiOf(m *Machine) string {
	switch {
	case m.Role == nodeinfo.ControlPlane && m.Etcd.HasData:
		if m.runs() && !m.MemberDown && w.sideOf(m).Quorum {
			return m.Etcd.ClusterID
		}
	case m.Role == nodeinfo.ControlPlane:
		if w.serves(m) {
			return w.etcdID
		}
	case m.runs() && w.isServed():
		return w.etcdID
	}
	return ""
}

// isServed reports whether an API server serves the present data.
func (w *World) isServed() bool {
	for _, m := range w.Machines {
		if w.serves(m) && !m.runsApart() {
			return true
		}
	}
	return false
}

// reconcile lets kubelets, controllers and members do what they do by themselves.
func (w *World) reconcile() {
	w.registerNodes()
	if w.pods.inCluster == nil {
		return
	}
	w.settle()
	if w.isServed() {
		w.replacePods()
	}
	hosts := slices.Sorted(maps.Keys(w.Machines))
	for _, host := range hosts {
		w.copyData(w.Machines[host])
	}
	for _, host := range hosts {
		w.syncKubelet(w.Machines[host])
	}
}

// replacePods moves the pods whose Nodes are gone to the last node that works.
func (w *World) replacePods() {
	var target string
	for name := range w.Nodes {
		if m := w.Machines[name]; m != nil && m.kubeletRuns() && w.apiOf(m) == w.etcdID {
			target = max(target, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(w.pods.inCluster[w.etcdID])) {
		if target != "" && w.Nodes[w.pods.inCluster[w.etcdID][name].node] == nil {
			w.place(w.etcdID, name, target)
		}
	}
}

// copyData brings a machine's member and the cache of its API server up to date, if they have a quorum.
func (w *World) copyData(m *Machine) {
	if m.Etcd.HasData && m.runs() && !m.MemberDown && w.sideOf(m).Quorum {
		m.pods.member = w.pods.inCluster[m.Etcd.ClusterID]
	}
	switch id := w.apiOf(m); {
	case m.Role != nodeinfo.ControlPlane || !m.runs():
		m.pods.cache = nil
	case id != "":
		m.pods.cache = w.pods.inCluster[id]
	}
}

// syncKubelet starts the pods that a kubelet knows of, and lets the others end.
func (w *World) syncKubelet(m *Machine) {
	if m.Off || !m.isNode() {
		m.Pods = slices.DeleteFunc(m.Pods, func(p Pod) bool { return p.UID != "" })
		m.pods.isHeld = false
	}
	if !m.kubeletRuns() {
		m.pods.kubelet = nil
		return
	}
	if id := w.apiOf(m); id != "" {
		m.pods.kubelet = placements{}
		maps.Copy(m.pods.kubelet, w.pods.inCluster[id])
	} else if m.pods.kubelet == nil {
		m.pods.kubelet = w.cachedFor(m)
	}
	if m.pods.kubelet == nil { // until its first list, it leaves all containers alone
		return
	}
	isUnwanted := func(p Pod) bool { return p.UID != "" && m.pods.kubelet[p.fullName()].uid != p.UID }
	for i, p := range m.Pods {
		if isUnwanted(p) && p.ends.IsZero() {
			m.Pods[i].ends = time.Now().Add(podGrace)
		}
	}
	m.Pods = slices.DeleteFunc(m.Pods, func(p Pod) bool { return p.UID != "" && !p.runs() })
	for _, name := range slices.Sorted(maps.Keys(m.pods.kubelet)) {
		if wanted := m.pods.kubelet[name]; wanted.node == m.Hostname {
			w.startPod(m, name, wanted.uid)
		}
	}
}

// cachedFor returns what an API server without etcd tells a kubelet, nil if none has a cache.
func (w *World) cachedFor(m *Machine) placements {
	if m.Role == nodeinfo.ControlPlane {
		return m.pods.cache
	}
	for _, host := range slices.Sorted(maps.Keys(w.Machines)) {
		if cache := w.Machines[host].pods.cache; cache != nil {
			return cache
		}
	}
	return nil
}

func (w *World) startPod(m *Machine, name, uid string) {
	if slices.ContainsFunc(m.Pods, func(p Pod) bool { return p.UID == uid }) {
		return
	}
	if others := w.Copies(name); len(others) > 0 {
		w.pods.startedTwice = append(w.pods.startedTwice, name+" starts on "+m.Hostname+" while it runs on "+strings.Join(others, ", "))
	}
	namespace, short, _ := strings.Cut(name, "/")
	m.Pods = append(m.Pods, Pod{Namespace: namespace, Name: short, UID: uid, Created: time.Now()})
}

// endPods is the script that stops a kubelet, and then the sandboxes in the first line of its input.
func (p *process) endPods() {
	p.m.pods.isHeld = true
	p.m.pods.kubelet = nil
	ending, removed, _ := strings.Cut(string(p.stdin), "\n")
	hasBegun := false
	for i, pod := range p.m.Pods {
		if slices.Contains(strings.Fields(ending), pod.sandbox()) && pod.runs() {
			p.m.Pods[i].ends = time.Now().Add(podGrace)
			hasBegun = true
		}
	}
	if hasBegun {
		p.sleep(podGrace)
	}
	p.m.Pods = slices.DeleteFunc(p.m.Pods, func(pod Pod) bool { return slices.Contains(strings.Fields(removed), pod.sandbox()) })
}

// inventoryOf returns what hactl reads in some data.
func (w *World) inventoryOf(nodes []string, pods placements) string {
	inventory := nodeinfo.Inventory{Nodes: map[string][]string{}}
	for _, name := range nodes {
		inventory.Nodes[name] = []string{}
	}
	for name, pod := range pods {
		if w.SealsPods {
			inventory.Unreadable = append(inventory.Unreadable, name)
		} else if slices.Contains(nodes, pod.node) {
			inventory.Nodes[pod.node] = append(inventory.Nodes[pod.node], pod.uid)
		}
	}
	return encode(map[string]nodeinfo.Inventory{"inventory": inventory})
}

// inventory is hactl etcd inventory.
func (p *process) inventory() error {
	if !p.m.Etcd.HasData {
		return refusal("this machine has no member of etcd with data")
	}
	p.copyData(p.m)
	p.result = p.inventoryOf(p.nodesOfMember(), p.m.pods.member)
	return nil
}

// nodesOfMember returns the names of the Nodes in the data of the machine's member.
func (p *process) nodesOfMember() []string {
	if behind := p.behind(p.m); behind != nil {
		return slices.Collect(maps.Keys(behind.nodeList))
	}
	if former, isFormer := p.former[p.m.Etcd.ClusterID]; isFormer && p.m.Etcd.ClusterID != p.etcdID {
		return slices.Collect(maps.Keys(former.nodes))
	}
	return slices.Collect(maps.Keys(p.Nodes))
}

// inventoryOfSnapshot is the result of a rehearsal.
func (p *process) inventoryOfSnapshot() string {
	data := p.dataIn(p.value("--snapshot"))
	nodes, isKnown := p.nodesIn[data]
	if !isKnown { // the restore leaves the Nodes as they are
		nodes = slices.Collect(maps.Keys(p.Nodes))
	}
	return p.inventoryOf(nodes, p.pods.inSnapshot[data])
}

// foundPods gives a new etcd cluster the pods of its snapshot, or else those of the machine's member.
func (p *process) foundPods() {
	if p.pods.inCluster == nil {
		return
	}
	if p.has("--snapshot") {
		p.m.pods.member = p.pods.inSnapshot[p.Data]
	}
	p.pods.inCluster[p.etcdID] = p.m.pods.member
	p.m.pods.isHeld = false
}
