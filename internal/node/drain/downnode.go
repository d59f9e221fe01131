package drain

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
)

const (
	statefulSet = "StatefulSet"
	// forEver is the patience of a pod that a taint never evicts.
	forEver = time.Duration(math.MaxInt64)
)

// patienceWith returns how long a pod stays on a node that has a taint with the effect NoExecute.
func patienceWith(p *corev1.Pod, taint string) time.Duration {
	patience := forEver
	tolerates := false
	for _, t := range p.Spec.Tolerations {
		matchesKey := t.Key == taint || t.Key == "" && t.Operator == corev1.TolerationOpExists
		if !matchesKey || t.Effect != "" && t.Effect != corev1.TaintEffectNoExecute {
			continue
		}
		tolerates = true
		if t.TolerationSeconds != nil && *t.TolerationSeconds < int64(patience/time.Second) {
			patience = time.Duration(max(*t.TolerationSeconds, 0)) * time.Second
		}
	}
	if !tolerates {
		return 0
	}
	return patience
}

// explainUnready says why a pod is not ready. It also returns its Node, if that is not Ready.
func explainUnready(ctx context.Context, api kube.API, p *corev1.Pod) (why, downNode string) {
	if p.Spec.NodeName == "" {
		return whyNotReady(p), ""
	}
	node, err := getNode(ctx, api, p.Spec.NodeName)
	if err != nil || kube.NodeReady(*node) { // the reason is only a hint
		return whyNotReady(p), ""
	}
	return fmt.Sprintf("%s is on %s, which is not Ready; %s", p.Name, node.Name, whenReplaced(p, node)), node.Name
}

// whenReplaced says when Kubernetes gives up a pod on a Node that is not Ready.
func whenReplaced(p *corev1.Pod, node *corev1.Node) string {
	taint := corev1.Taint{Key: corev1.TaintNodeUnreachable}
	at := slices.IndexFunc(node.Spec.Taints, func(t corev1.Taint) bool {
		return t.Effect == corev1.TaintEffectNoExecute && (t.Key == corev1.TaintNodeUnreachable || t.Key == corev1.TaintNodeNotReady)
	})
	if at >= 0 {
		taint = node.Spec.Taints[at]
	}
	patience := patienceWith(p, taint.Key)
	switch owner, _ := ownerOf(p); {
	case owner.Kind == daemonSet:
		return "no other node can take its place"
	case owner.Kind == statefulSet, patience == forEver:
		return "Kubernetes will not replace it until that node is back, or declared out of service"
	case p.DeletionTimestamp != nil:
		return "Kubernetes has given it up, so its replacement is due"
	case taint.TimeAdded == nil:
		return fmt.Sprintf("Kubernetes will replace it %s after it has tainted that Node", patience)
	}
	return "Kubernetes will replace it at about " + taint.TimeAdded.Add(patience).UTC().Format("2006-01-02 15:04:05 MST")
}

// bringBack is the fix for a workload that lacks a pod on a Node which is not Ready.
func bringBack(node string) faults.Action {
	return faults.AnyControlPlane.Run("first bring "+textfile.Foreign(node)+" back, or let the pod be replaced; see", "hactl status")
}

// blameDownNode adds to a drain that has timed out a pod on a Node that is not Ready, if a workload that has not
// moved has one.
func (e *eviction) blameDownNode(ctx context.Context, why string, fixes []faults.Action) (string, []faults.Action) {
	waiting := e.held
	if len(e.refused) > 0 {
		waiting = e.groupOf(e.refused[0].Pod)
	}
	if waiting == nil || e.found.Partial {
		return why, fixes
	}
	asked := 0
	_ = waiting.controller.eachPod(ctx, e.API, func(p *corev1.Pod) bool { // the reason is only a hint
		if ready(p) || p.DeletionTimestamp != nil && waiting.Kind != statefulSet {
			return true
		}
		cause, node := explainUnready(ctx, e.API, p)
		if node != "" {
			why += "; " + cause
			fixes = slices.Insert(fixes, 0, bringBack(node))
		}
		asked++
		return node == "" && asked < named
	})
	return why, fixes
}
