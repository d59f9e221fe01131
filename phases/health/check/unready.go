package check

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
)

// startLimit is how long a pod on a ready node may be unready before that is a finding.
const startLimit = time.Minute

// lastinglyUnready returns the pods that stay unready although no container of theirs fails.
func lastinglyUnready(ctx context.Context, api kube.API, pods []corev1.Pod, now time.Time) (findings []faults.Finding) {
	var nodes corev1.NodeList
	if !slices.ContainsFunc(pods, func(p corev1.Pod) bool { return !ready(p) }) || api.List(ctx, &nodes, "", "") != nil {
		return nil
	}
	for _, all := range groupBy(pods, appOf) {
		unready := stayUnready(all, nodes.Items, now)
		if len(unready) == 0 {
			continue
		}
		p := unready[0]
		what := fmt.Sprintf("the pods of %s stay unready on %s", appOf(p), nodesOf(unready))
		f := aboutApp(unready, what, textfile.Foreign(lastWarning(ctx, api, &p, "")))
		if p.Spec.NodeName == "" {
			f.What = fmt.Sprintf("no pod of %s is ready, and no node takes one", appOf(p))
		}
		findings = append(findings, f.With(
			faults.AnyControlPlane.Look("see the events", "kubectl -n "+p.Namespace+" describe pod "+p.Name),
			faults.Here.Look("look for the cause", "hactl check")))
	}
	return findings
}

// stayUnready judges the pods of one application. A pod on a node that is not ready is left to the finding about
// that node. A pod without a node counts only if no other one serves.
func stayUnready(pods []corev1.Pod, nodes []corev1.Node, now time.Time) []corev1.Pod {
	settled := map[string]bool{}
	for _, n := range nodes {
		for _, c := range n.Status.Conditions {
			if c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue && now.Sub(c.LastTransitionTime.Time) > startLimit {
				settled[n.Name] = true
			}
		}
	}
	oneServes := slices.ContainsFunc(pods, ready)
	var placed, waiting []corev1.Pod
	for _, p := range pods {
		ended := p.DeletionTimestamp != nil || p.Status.Phase == corev1.PodFailed || p.Status.Phase == corev1.PodSucceeded
		switch {
		case ended || ready(p) || now.Sub(unreadySince(p)) <= startLimit:
		case settled[p.Spec.NodeName]:
			placed = append(placed, p)
		case p.Spec.NodeName == "" && !oneServes && len(settled) > 0:
			waiting = append(waiting, p)
		}
	}
	if len(placed) > 0 {
		return placed
	}
	return waiting
}

func unreadySince(p corev1.Pod) time.Time {
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodReady {
			return c.LastTransitionTime.Time
		}
	}
	return p.CreationTimestamp.Time
}

// containersUnreadySince leaves out the time in which the pod's node was down: only the kubelet sets this condition.
func containersUnreadySince(p corev1.Pod) time.Time {
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.ContainersReady && c.Status == corev1.ConditionFalse {
			return c.LastTransitionTime.Time
		}
	}
	return unreadySince(p)
}
