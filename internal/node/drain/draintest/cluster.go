// Package draintest has a cluster of applications in memory, for tests only. Unlike kubetest, it has
// controllers, a scheduler and kubelets, which share no code with package drain. Pods take time to
// start and to end, so tests run in a synctest bubble.
package draintest

import (
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
)

const (
	// Namespace has all applications.
	Namespace = "shop"
	// StartTime is how long a pod takes to become ready, EndTime to end, and DetachTime how long its
	// volume stays attached after that.
	StartTime, EndTime, DetachTime = 8 * time.Second, 2 * time.Second, 10 * time.Second
)

// Cluster is the pods on some nodes. Tests may change its fields between calls.
type Cluster struct {
	// Lock is held during each call of the API, and Nodes are used under it.
	Lock  sync.Locker
	Nodes Nodes
	Apps  []*App
	// DeadWebhook fails each creation of a pod, and StuckVolumes each detachment.
	DeadWebhook, StuckVolumes bool
	// Outages are the names of the applications that have lost their last ready pod, once for each loss.
	Outages []string
	// Evictions are the names of the evicted pods.
	Evictions []string
	// NodesListed counts the Nodes in all lists, which are most of what the API sends.
	NodesListed int

	// Annotations are those of the namespace.
	Annotations map[string]string
	// ConfigMaps are those of kube-system, by name.
	ConfigMaps map[string]corev1.ConfigMap

	pods     []*pod
	released []*pod // with a volume that may still be attached
	serial   int
}

// Nodes is where a cluster's Nodes are kept.
type Nodes interface {
	List() []Node
	// Update takes the cordon and the annotations of a Node.
	Update(*corev1.Node)
}

// Node is a machine with its Node object.
type Node struct {
	Name                string
	Labels, Annotations map[string]string
	Taints              []corev1.Taint
	Cordoned            bool
	// Off means that its pods do not run.
	Off bool
	// CPU is the number of cores.
	CPU int64
}

// FixedNodes are Nodes in a list.
type FixedNodes []Node

// List implements Nodes.
func (f FixedNodes) List() []Node { return f }

// Update implements Nodes.
func (f FixedNodes) Update(object *corev1.Node) {
	i := slices.IndexFunc(f, func(n Node) bool { return n.Name == object.Name })
	f[i].Cordoned, f[i].Annotations = object.Spec.Unschedulable, object.Annotations
}

// App is a Deployment or, if it has volumes, a StatefulSet.
type App struct {
	Name     string
	Replicas int
	// CPU is the number of cores that a pod requests.
	CPU          int64
	NodeSelector map[string]string
	// MinAvailable is its disruption budget, zero for none.
	MinAvailable int
	// LocalVolumes has, for each replica, the node with its volume. Attached gives each a volume of a cloud.
	LocalVolumes []string
	Attached     bool
	// Tolerant pods tolerate every taint, and Apart ones never share a node.
	Tolerant, Apart bool
	// Crashes keeps its next pods from becoming ready.
	Crashes bool
	// Daemon makes it a DaemonSet, with a pod on each node without a taint. Pipeline gives its pods a custom
	// owner that replaces none.
	Daemon, Pipeline bool
	// Together pods must share a node, and Spread ones are even over all Nodes without a taint.
	Together, Spread bool
	// Standby lets only its oldest pod become ready.
	Standby bool
	// Overlaps names another application whose selector matches its pods.
	Overlaps string
	// Delay is added to StartTime.
	Delay       time.Duration
	Annotations map[string]string

	created   int
	available bool
}

func (a *App) stateful() bool { return len(a.LocalVolumes) > 0 || a.Attached }

type pod struct {
	app              *App
	serial, ordinal  int
	node             string
	crashes, standby bool
	// started is zero while the pod has no node that runs, and deleted until it is evicted.
	created, started, deleted time.Time
	// kubeletRestarted is when the kubelet of its node has last forgotten the results of its probes.
	kubeletRestarted time.Time
}

func (p *pod) name() string {
	if p.app.stateful() {
		return fmt.Sprint(p.app.Name, "-", p.ordinal)
	}
	return fmt.Sprint(p.app.Name, "-", p.serial)
}

func (p *pod) ready() bool {
	if time.Since(p.kubeletRestarted) < probePeriod {
		return false
	}
	return !p.crashes && !p.standby && p.deleted.IsZero() && !p.started.IsZero() && time.Since(p.started) >= StartTime+p.app.Delay
}

const probePeriod = 10 * time.Second

// RestartKubelet makes the pods of a node unready until their next probe.
func (c *Cluster) RestartKubelet(node string) {
	for _, p := range c.pods {
		if p.node == node {
			p.kubeletRestarted = time.Now()
		}
	}
}

// Ready returns the number of an application's ready pods. The caller holds Lock, or runs alone.
func (c *Cluster) Ready(a *App) (n int) {
	for _, p := range c.pods {
		if p.app == a && p.ready() {
			n++
		}
	}
	return n
}

// Hosts returns the nodes of an application's pods, "" for a pod without one.
func (c *Cluster) Hosts(a *App) (nodes []string) {
	for _, p := range c.pods {
		if p.app == a && p.deleted.IsZero() {
			nodes = append(nodes, p.node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// Advance lets the controllers, the scheduler and the kubelets act. Each call of the API does that, too.
func (c *Cluster) Advance() {
	nodes := c.Nodes.List()
	c.noteOutages()
	c.pods = slices.DeleteFunc(c.pods, func(p *pod) bool {
		i := slices.IndexFunc(nodes, func(n Node) bool { return n.Name == p.node })
		switch {
		case p.node == "":
			return !p.deleted.IsZero()
		case i < 0:
			return true
		case nodes[i].Off:
			p.started = time.Time{}
		case !p.deleted.IsZero() && time.Since(p.deleted) >= EndTime:
			c.released = append(c.released, p)
			return true
		case p.started.IsZero():
			p.started = time.Now()
		}
		return false
	})
	c.noteOutages()
	for _, a := range c.Apps {
		if a.Daemon {
			c.cover(a, nodes)
		} else {
			c.replicate(a)
		}
	}
	leads := map[*App]bool{}
	for _, p := range c.pods {
		p.standby = p.app.Standby && leads[p.app]
		leads[p.app] = true
		if p.node == "" {
			c.schedule(p, nodes)
		}
	}
}

// Settle gives the pods the time to start.
func (c *Cluster) Settle() {
	c.Advance()
	time.Sleep(StartTime)
	c.Advance()
}

func (c *Cluster) noteOutages() {
	for _, a := range c.Apps {
		available := c.Ready(a) > 0
		if a.available && !available {
			c.Outages = append(c.Outages, a.Name)
		}
		a.available = available
	}
}

// replicate creates missing pods. One of a StatefulSet waits until its predecessor has ended.
func (c *Cluster) replicate(a *App) {
	for ordinal := range a.Replicas {
		exists := slices.ContainsFunc(c.pods, func(p *pod) bool {
			return p.app == a && p.ordinal == ordinal && (p.deleted.IsZero() || a.stateful())
		})
		if !exists && !c.DeadWebhook && !(a.Pipeline && a.created >= a.Replicas) {
			a.created++
			c.serial++
			c.pods = append(c.pods, &pod{app: a, serial: c.serial, ordinal: ordinal, created: time.Now(), crashes: a.Crashes})
		}
	}
}

// cover creates the missing pods of a DaemonSet.
func (c *Cluster) cover(a *App, nodes []Node) {
	a.Replicas = 0
	for _, n := range nodes {
		if len(n.Taints) > 0 {
			continue
		}
		a.Replicas++
		if !slices.Contains(c.Hosts(a), n.Name) && !c.DeadWebhook {
			c.serial++
			c.pods = append(c.pods, &pod{app: a, serial: c.serial, node: n.Name, created: time.Now(), started: time.Now()})
		}
	}
}

// fitsItsSiblings applies Together and Spread to a further pod on a node.
func (c *Cluster) fitsItsSiblings(a *App, node string, nodes []Node) bool {
	count := map[string]int{}
	for _, host := range c.Hosts(a) {
		count[host]++
	}
	delete(count, "")
	hasFewer := func(n Node) bool { return len(n.Taints) == 0 && count[n.Name] < count[node] }
	return !(a.Together && len(count) > 0 && count[node] == 0) && !(a.Spread && slices.ContainsFunc(nodes, hasFewer))
}

// schedule gives a pod the node with the fewest pods of those that take it.
func (c *Cluster) schedule(p *pod, nodes []Node) {
	fewest := -1
	for _, n := range nodes {
		var count int
		var used int64
		shared := false
		for _, other := range c.pods {
			if other.node == n.Name && other.deleted.IsZero() {
				count, used, shared = count+1, used+other.app.CPU, shared || other.app == p.app
			}
		}
		takes := p.suits(n) && used+p.app.CPU <= n.CPU && !(shared && p.app.Apart) && c.fitsItsSiblings(p.app, n.Name, nodes)
		if takes && (fewest < 0 || count < fewest) {
			fewest, p.node, p.started = count, n.Name, time.Now()
		}
	}
}

func (p *pod) suits(n Node) bool {
	a := p.app
	switch {
	case n.Off, !labels.SelectorFromSet(a.NodeSelector).Matches(labels.Set(n.Labels)):
		return false
	case len(a.LocalVolumes) > 0 && a.LocalVolumes[p.ordinal] != n.Name:
		return false
	}
	return a.Tolerant || !n.Cordoned && len(n.Taints) == 0
}
