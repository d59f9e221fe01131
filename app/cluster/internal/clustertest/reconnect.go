package clustertest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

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
}

func (w *World) setMemories(stale bool) {
	for _, m := range w.Machines {
		isNode := m.Role == nodeinfo.Worker || m.Role == nodeinfo.ControlPlane
		m.Remembers.Kubelet = stale && isNode
		m.Remembers.Controllers = stale && isNode
	}
}

// Snapshot returns one of the present data and Nodes, which a key opens.
func (w *World) Snapshot(key string) string {
	w.nodesIn[w.Data] = slices.Collect(maps.Keys(w.Nodes))
	return ArchiveWith(key, w.Data)
}

// forgetNewerNodes deletes the Nodes that the snapshot with the present data lacks.
func (w *World) forgetNewerNodes() {
	if saved, known := w.nodesIn[w.Data]; known {
		maps.DeleteFunc(w.Nodes, func(name string, _ *Node) bool { return !slices.Contains(saved, name) })
	}
	for name, m := range w.Machines {
		m.Remembers.PodRange = m.Remembers.PodRange || m.Role == nodeinfo.Worker && w.Nodes[name] == nil
	}
}

// restartKubelet also registers a node whose Node is gone.
func (p *process) restartKubelet() {
	m := p.m
	m.Kubelet.Expired = m.Kubelet.Expired && m.Disk["/etc/kubernetes/bootstrap-kubelet.conf"] == ""
	m.Remembers.Kubelet = false
	isNode := m.Role == nodeinfo.Worker || m.Role == nodeinfo.ControlPlane
	if isNode && p.Nodes[m.Hostname] == nil && !m.Broken && !m.Kubelet.Expired {
		p.Nodes[m.Hostname] = &Node{Created: time.Now(), Labels: map[string]string{}, controlPlane: m.Role == nodeinfo.ControlPlane}
	}
}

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
		const item = `{"metadata": {"name": %q, "namespace": %q}, "annotations": {"kubernetes.io/config.source": "api"}}`
		items = append(items, fmt.Sprintf(item, pod.Name, pod.Namespace))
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
