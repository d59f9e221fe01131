package drain

import (
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	resourcehelper "k8s.io/component-helpers/resource"
	scheduling "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/klog/v2"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
)

// mostExamined is the number of nodes whose pods are read in the search for room for one node's pods.
// Any further node is taken to have room, so that the search does not grow with the cluster. If that
// is wrong, the drain stops before the last ready pod.
const mostExamined = 16

// passingTaints describe the state of a node, not what it is for.
var passingTaints = []string{
	corev1.TaintNodeUnschedulable, corev1.TaintNodeNotReady, corev1.TaintNodeUnreachable, corev1.TaintNodeMemoryPressure,
	corev1.TaintNodeDiskPressure, corev1.TaintNodePIDPressure, corev1.TaintNodeNetworkUnavailable, corev1.TaintNodeOutOfService,
}

// placement finds other nodes for the pods of one node. It knows the scheduler's rules for selectors,
// node affinity, taints, volumes, requests, host ports, and anti-affinity between pods of one node.
type placement struct {
	*surveyor
	from string
	// rooms has the nodes that have been examined, with the pods that this placement has given them.
	rooms map[string]*room
}

// room is a node's pods, and what they leave free.
type room struct {
	pods []*corev1.Pod
	free corev1.ResourceList
}

// place gives a pod to the first node that takes it. It returns what is in the way if there is none.
func (pl *placement) place(ctx context.Context, p *corev1.Pod, volumes []*corev1.PersistentVolume) (nodeinfo.Obstacle, string, error) {
	if i := slices.IndexFunc(volumes, func(v *corev1.PersistentVolume) bool { return pl.pins(v, pl.from) }); i >= 0 {
		return nodeinfo.Pinned, "its volume " + volumes[i].Name + " is on this node", nil
	}
	var busy []string
	for i := range pl.nodes {
		node := &pl.nodes[i]
		if node.Name == pl.from || slices.Contains(pl.leaving, node.Name) || !mayTake(node, p, volumes) {
			continue
		}
		if state := unavailable(node, p); state != "" {
			busy = append(busy, node.Name+" "+state)
			continue
		}
		r, err := pl.roomOf(ctx, node)
		if r == nil {
			return "", "", err
		}
		if r.repels(p) {
			continue
		}
		if lacking := r.lacks(p); lacking != "" {
			busy = append(busy, fmt.Sprintf("%s lacks %s", node.Name, lacking))
			continue
		}
		r.add(p)
		return "", "", nil
	}
	if pl.hasMoreNodes {
		if err := pl.readNodes(ctx); err != nil {
			return "", "", err
		}
		return pl.place(ctx, p, volumes)
	}
	if len(busy) > 0 {
		return nodeinfo.NoRoom, "no other node has room: " + report.Names(busy, 3), nil
	}
	return nodeinfo.Tied, "no other node may run it", nil
}

// roomOf returns nil for a node beyond mostExamined.
func (pl *placement) roomOf(ctx context.Context, node *corev1.Node) (*room, error) {
	if r := pl.rooms[node.Name]; r != nil || len(pl.rooms) >= mostExamined {
		return r, nil
	}
	known := pl.examined[node.Name]
	if known == nil {
		pods, err := podsOn(ctx, pl.api, node.Name)
		if err != nil {
			return nil, err
		}
		known = &room{free: node.Status.Allocatable.DeepCopy()}
		for i := range pods {
			known.add(&pods[i])
		}
		pl.examined[node.Name] = known
	}
	pl.rooms[node.Name] = &room{pods: slices.Clone(known.pods), free: known.free.DeepCopy()}
	return pl.rooms[node.Name], nil
}

// mayTake reports whether a node is meant for a pod, whatever its present state.
func mayTake(node *corev1.Node, p *corev1.Pod, volumes []*corev1.PersistentVolume) bool {
	if p.Spec.NodeName != "" && p.Spec.NodeName != node.Name {
		return false
	}
	selected, _ := nodeaffinity.GetRequiredNodeAffinity(p).Match(node) // a selector that is not valid matches no node
	lasting := func(t *corev1.Taint) bool { return !slices.Contains(passingTaints, t.Key) }
	_, repelled := untolerated(node.Spec.Taints, p, lasting)
	unreached := slices.ContainsFunc(volumes, func(v *corev1.PersistentVolume) bool { return !reaches(node, v) })
	return selected && !repelled && !unreached
}

// unavailable says why a node takes no pod now, "" if it does.
func unavailable(node *corev1.Node, p *corev1.Pod) string {
	if !kube.NodeReady(*node) {
		return "is not Ready"
	}
	if node.Spec.Unschedulable && !toleratesCordon(p) {
		return "is cordoned"
	}
	// The taint for a cordon follows the Node's field with a delay.
	if taint, repelled := untolerated(node.Spec.Taints, p, func(t *corev1.Taint) bool { return t.Key != corev1.TaintNodeUnschedulable }); repelled {
		return "has the taint " + taint.Key
	}
	return ""
}

func untolerated(taints []corev1.Taint, p *corev1.Pod, counts func(*corev1.Taint) bool) (corev1.Taint, bool) {
	repels := func(t *corev1.Taint) bool { return t.Effect != corev1.TaintEffectPreferNoSchedule && counts(t) }
	return scheduling.FindMatchingUntoleratedTaint(klog.Logger{}, taints, p.Spec.Tolerations, repels, true)
}

func toleratesCordon(p *corev1.Pod) bool {
	cordon := &corev1.Taint{Key: corev1.TaintNodeUnschedulable, Effect: corev1.TaintEffectNoSchedule}
	return scheduling.TolerationsTolerateTaint(klog.Logger{}, p.Spec.Tolerations, cordon, true)
}

func requestsOf(p *corev1.Pod) corev1.ResourceList {
	return resourcehelper.PodRequests(p, resourcehelper.PodResourcesOptions{})
}

func (r *room) add(p *corev1.Pod) {
	r.pods = append(r.pods, p)
	for name, amount := range needs(p) {
		if free, has := r.free[name]; has {
			free.Sub(amount)
			r.free[name] = free
		}
	}
}

func needs(p *corev1.Pod) corev1.ResourceList {
	requests := requestsOf(p)
	requests[corev1.ResourcePods] = usage(p, corev1.ResourcePods)
	return requests
}

// lacks returns a resource of which too little is free for a pod, or "".
func (r *room) lacks(p *corev1.Pod) corev1.ResourceName {
	wanted := needs(p)
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		amount := wanted[name]
		if !amount.IsZero() && amount.Cmp(r.free[name]) > 0 {
			return name
		}
	}
	return ""
}

// repels reports whether a pod of the node and the new one cannot share a node.
func (r *room) repels(p *corev1.Pod) bool {
	ports := hostPorts(p)
	return slices.ContainsFunc(r.pods, func(other *corev1.Pod) bool {
		samePort := slices.ContainsFunc(hostPorts(other), func(port corev1.ContainerPort) bool { return slices.Contains(ports, port) })
		return samePort || avoids(p, other) || avoids(other, p)
	})
}

func hostPorts(p *corev1.Pod) (ports []corev1.ContainerPort) {
	for _, c := range p.Spec.Containers {
		for _, port := range c.Ports {
			if port.HostPort != 0 {
				ports = append(ports, corev1.ContainerPort{HostPort: port.HostPort, HostIP: port.HostIP, Protocol: port.Protocol})
			}
		}
	}
	return ports
}

// avoids reports whether a pod requires to be apart from another.
func avoids(p, other *corev1.Pod) bool {
	if p.Spec.Affinity == nil || p.Spec.Affinity.PodAntiAffinity == nil {
		return false
	}
	terms := p.Spec.Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution
	return slices.ContainsFunc(terms, func(term corev1.PodAffinityTerm) bool { return selects(term, p, other) })
}

// selects reports whether a term of a pod is about another pod.
func selects(term corev1.PodAffinityTerm, p, other *corev1.Pod) bool {
	inScope := slices.Contains(term.Namespaces, other.Namespace) || p.Namespace == other.Namespace && len(term.Namespaces) == 0
	selector, err := metav1.LabelSelectorAsSelector(term.LabelSelector)
	return inScope && err == nil && selector.Matches(labels.Set(other.Labels))
}
