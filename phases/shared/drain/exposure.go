package drain

import (
	"context"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/port/kube"
)

// Exposures says, by node, what depends on that node alone. It reads each pod once, and no controller.
func Exposures(ctx context.Context, api kube.API) (map[string]nodeinfo.Exposure, error) {
	c := census{nodes: map[string]nodeinfo.Exposure{}, ready: map[string]int{}, here: map[placed]int{}, proxies: map[string]proxies{}}
	err := each(ctx, api, "/api/v1/pods", "", func(p *corev1.Pod) bool {
		c.add(p)
		return true
	})
	if err != nil {
		return nil, err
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
	return c.nodes, nil
}

// placed is a workload on one node.
type placed struct{ workload, node string }

// census counts ready pods.
type census struct {
	nodes   map[string]nodeinfo.Exposure
	ready   map[string]int
	here    map[placed]int
	proxies map[string]proxies // by node
}

func (c *census) add(p *corev1.Pod) {
	node := p.Spec.NodeName
	if node == "" || ended(p) || p.Annotations[corev1.MirrorPodAnnotationKey] != "" {
		return
	}
	c.proxies[node] = c.proxies[node].with(p)
	e := c.nodes[node]
	if ready(p) {
		e.ReadyPods++
	}
	ref := metav1.GetControllerOf(p)
	switch {
	case ref == nil:
		e.Unmanaged = append(e.Unmanaged, name(p))
	case ref.Kind == statefulSet, ref.Kind != daemonSet && patienceWith(p, corev1.TaintNodeUnreachable) == forEver:
		e.Held = append(e.Held, name(p))
	}
	w, serves := ownerOf(p)
	switch {
	case !ready(p):
	case p.Namespace == metav1.NamespaceSystem && p.Labels["k8s-app"] == "kube-dns":
		e.DNSPods++
	case serves && (w.Kind != daemonSet || p.Spec.PriorityClassName != nodeCritical):
		if deployment, hashed := strings.CutSuffix(w.Name, "-"+p.Labels[appsv1.DefaultDeploymentUniqueLabelKey]); hashed {
			w.Kind = "Deployment"
			w.Name = deployment
		}
		c.ready[w.Title()]++
		c.here[placed{w.Title(), node}]++
	}
	c.nodes[node] = e
}
