package clustertest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// Memories are what a node may keep of data that the cluster no longer has.
type Memories struct {
	// Kubelet and Controllers say that these would miss changes until they restart.
	Kubelet, Controllers bool
	// PodRange says that its pods have addresses from the range of a Node that is gone.
	PodRange bool
}

// Pod is an application on a machine.
type Pod struct {
	Namespace, Name string
	Created         time.Time
	// UID is "" for a pod that no data has, and that no kubelet minds.
	UID string

	// ends is zero until its containers are told to stop.
	ends time.Time
}

func (p Pod) sandbox() string { return p.Namespace + "." + p.Name + "." + p.UID }

func (w *World) setMemories(stale bool) {
	for _, m := range w.Machines {
		isNode := m.Role == nodeinfo.Worker || m.Role == nodeinfo.ControlPlane
		m.Remembers.Kubelet = stale && isNode
		m.Remembers.Controllers = stale && isNode
	}
}

// Snapshot returns one of the present data, Nodes, pods and configuration, which a key opens.
func (w *World) Snapshot(key string) string {
	w.nodesIn[w.Data] = slices.Collect(maps.Keys(w.Nodes))
	if w.pods.inSnapshot == nil {
		w.pods.inSnapshot = map[string]placements{}
		w.configIn = map[string]config.Cluster{}
	}
	w.pods.inSnapshot[w.Data] = w.pods.inCluster[w.etcdID]
	w.configIn[w.Data] = *w.Config
	return ArchiveWith(key, w.Data)
}

// forgetNewerNodes deletes the Nodes that the snapshot with the present data lacks.
func (w *World) forgetNewerNodes() {
	if saved, known := w.nodesIn[w.Data]; known {
		maps.DeleteFunc(w.Nodes, func(name string, _ *Node) bool { return !slices.Contains(saved, name) })
	}
	for name, m := range w.Machines {
		m.Remembers.PodRange = m.Remembers.PodRange || m.isNode() && w.Nodes[name] == nil
	}
}

// restartKubelet also lets a node whose Node is gone register.
func (p *process) restartKubelet() {
	m := p.m
	m.Kubelet.Expired = m.Kubelet.Expired && m.Disk["/etc/kubernetes/bootstrap-kubelet.conf"] == ""
	m.Remembers.Kubelet = false
	m.pods.isHeld = false
	m.pods.kubelet = nil
	p.unregistered = append(p.unregistered, m)
}

// registerNodes lets each kubelet that has started create its Node, once it reaches the API. It cannot give that a role.
func (w *World) registerNodes() {
	w.unregistered = slices.DeleteFunc(w.unregistered, func(m *Machine) bool {
		if !m.isNode() || w.Machines[m.Hostname] != m {
			return true
		}
		works := m.kubeletRuns() && !m.Broken && !m.Kubelet.Expired
		if !works || w.apiOf(m) != w.etcdID {
			return false
		}
		if w.Nodes[m.Hostname] == nil {
			w.Nodes[m.Hostname] = &Node{Created: time.Now(), Labels: map[string]string{}}
		}
		return true
	})
}

// registeredNodes is kubectl get nodes with their times and roles.
func (p *process) registeredNodes() string {
	var out strings.Builder
	for name, n := range p.Nodes {
		out.WriteString(name + "=" + n.Created.UTC().Format(time.RFC3339))
		if n.controlPlane && strings.Contains(p.line(), config.ControlPlaneRole) {
			out.WriteString("=control-plane")
		}
		out.WriteString(" ")
	}
	return out.String()
}

// IsControlPlane reports whether a Node has that role.
func (n *Node) IsControlPlane() bool { return n.controlPlane }

// runtimeScript runs a script of a recovery by its name. Known is false for any other.
func (p *process) runtimeScript() (out string, known bool) {
	if len(p.argv) < 4 {
		return "", false
	}
	switch p.argv[3] {
	case "describe-worker":
		if p.m.Role != nodeinfo.None {
			out = p.m.Kubelet.Server + "\n" + p.m.NodeName + "\n" + p.m.Disk[p.argv[4]]
		}
		return out, true
	case "stop-pods", "stop-unknown-pods":
		p.endPods()
	case "renumber-pods":
		p.m.Remembers.PodRange = false
	case "restart-system-pods":
		p.m.Remembers.Controllers = false
	default:
		return "", false
	}
	p.Changes = append(p.Changes, p.m.Hostname+": "+p.argv[3])
	p.recorded = true
	return "", true
}

// runtimePods is crictl pods.
func (p *process) runtimePods() string {
	var items []string
	for _, pod := range p.m.Pods {
		const item = `{"id": %q, "metadata": {"name": %q, "namespace": %q, "uid": %q}, "annotations": {"kubernetes.io/config.source": "api"}}`
		items = append(items, fmt.Sprintf(item, pod.sandbox(), pod.Name, pod.Namespace, pod.UID))
	}
	return `{"items": [` + strings.Join(items, ",") + "]}"
}

// listedPods is kubectl get pods for all nodes.
func (p *process) listedPods() string {
	var out strings.Builder
	for name, m := range p.Machines {
		for _, pod := range m.Pods {
			fmt.Fprintln(&out, pod.Namespace+"/"+pod.Name, name, pod.Created.UTC().Format(time.RFC3339))
		}
	}
	return out.String()
}
