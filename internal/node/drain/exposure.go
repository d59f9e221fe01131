package drain

import (
	"context"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
)

// Census is what all pods of a cluster tell.
type Census struct {
	// Exposures says, by node, what depends on that node alone.
	Exposures map[string]nodeinfo.Exposure
	Unready   []nodeinfo.UnreadyWorkload
}

// TakeCensus reads each pod once, and each controller of Kubernetes.
func TakeCensus(ctx context.Context, api kube.API, now time.Time) (Census, error) {
	c := census{
		now: now, nodes: map[string]nodeinfo.Exposure{}, ready: map[string]int{}, stuck: map[string]string{},
		here: map[placed]int{}, proxies: map[string]proxies{},
	}
	err := each(ctx, api, "/api/v1/pods", "", func(p *corev1.Pod) bool {
		c.add(p)
		return true
	})
	if err == nil {
		err = c.addPodless(ctx, api)
	}
	if err != nil {
		return Census{}, err
	}
	for at, here := range c.here {
		if (nodeinfo.Workload{Here: here, Ready: c.ready[at.workload]}).Exposed() {
			e := c.nodes[at.node]
			e.Workloads = append(e.Workloads, at.workload)
			c.nodes[at.node] = e
		}
	}
	for node, e := range c.nodes {
		slices.Sort(e.Workloads)
		e.OtherProxy = !c.proxies[node].prefersOwnNode()
		c.nodes[node] = e
	}
	return Census{Exposures: c.nodes, Unready: c.unready()}, nil
}

// placed is a workload on one node.
type placed struct{ workload, node string }

// census counts ready pods.
type census struct {
	now     time.Time
	nodes   map[string]nodeinfo.Exposure
	ready   map[string]int
	stuck   map[string]string // by workload, why one of its pods is not ready, or why it has none
	here    map[placed]int
	proxies map[string]proxies // by node
}

func (c *census) add(p *corev1.Pod) {
	if ended(p) || p.Annotations[corev1.MirrorPodAnnotationKey] != "" {
		return
	}
	node := p.Spec.NodeName
	if node != "" {
		c.addToNode(p, node)
	}
	switch workload := applicationOf(p); {
	case workload == "":
	case ready(p):
		c.ready[workload]++
		c.here[placed{workload, node}]++
	case c.stuck[workload] == "":
		if why := whyStuck(p, c.now); why != "" {
			c.stuck[workload] = why
		}
	}
}

func (c *census) addToNode(p *corev1.Pod, node string) {
	c.proxies[node] = c.proxies[node].with(p)
	e := c.nodes[node]
	if ready(p) {
		e.ReadyPods++
	}
	if ready(p) && isDNS(p) {
		e.DNSPods++
	}
	ref := metav1.GetControllerOf(p)
	switch {
	case ref == nil:
		e.Unmanaged = append(e.Unmanaged, name(p))
	case ref.Kind == statefulSet, ref.Kind != daemonSet && patienceWith(p, corev1.TaintNodeUnreachable) == forEver:
		e.Held = append(e.Held, name(p))
	}
	c.nodes[node] = e
}

func isDNS(p *corev1.Pod) bool {
	return p.Namespace == metav1.NamespaceSystem && p.Labels["k8s-app"] == "kube-dns"
}

// applicationOf returns the title of a pod's workload, or "" if it has none, or belongs to DNS or to a node's agents.
func applicationOf(p *corev1.Pod) string {
	w, serves := ownerOf(p)
	isAgent := w.Kind == daemonSet && p.Spec.PriorityClassName == nodeCritical
	if !serves || isAgent || isDNS(p) {
		return ""
	}
	if deployment, hashed := strings.CutSuffix(w.Name, "-"+p.Labels[appsv1.DefaultDeploymentUniqueLabelKey]); hashed {
		w.Kind = "Deployment"
		w.Name = deployment
	}
	return w.Title()
}
