package netpolicy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
)

// Gap is a Ready node on which the controller has not done its work.
type Gap struct {
	Node, Why string
	// Since is when its pod, or else the node, last changed its readiness.
	Since time.Time
	// LacksImage and Crashes say that waiting will hardly help.
	LacksImage, Crashes bool
}

// Gaps returns the Ready nodes that have no ready pod in a mode. A pod that enforces is ready only while its rules
// follow the policies.
func Gaps(ctx context.Context, api kube.API, mode Mode) (gaps []Gap, _ error) {
	var nodes corev1.NodeList
	if err := api.List(ctx, &nodes, "", ""); err != nil {
		return nil, fmt.Errorf("list the nodes: %w", err)
	}
	var pods corev1.PodList
	if err := api.List(ctx, &pods, metav1.NamespaceSystem, "k8s-app="+podparts.Policies.Object); err != nil {
		return nil, fmt.Errorf("list the pods of %s: %w", podparts.Policies.Object, err)
	}
	byNode := map[string]*corev1.Pod{}
	for i, p := range pods.Items {
		if p.DeletionTimestamp == nil && modeOf(&p.Spec) == mode {
			byNode[p.Spec.NodeName] = &pods.Items[i]
		}
	}
	for _, n := range nodes.Items {
		if !kube.NodeReady(n) || n.Labels[corev1.LabelOSStable] == "windows" {
			continue
		}
		if gap, isOpen := gapOf(&n, byNode[n.Name]); isOpen {
			gaps = append(gaps, gap)
		}
	}
	slices.SortFunc(gaps, func(a, b Gap) int { return strings.Compare(a.Node, b.Node) })
	return gaps, nil
}

func gapOf(n *corev1.Node, pod *corev1.Pod) (gap Gap, isOpen bool) {
	gap = Gap{Node: n.Name, Why: "it has no pod of " + podparts.Policies.Object}
	for _, c := range n.Status.Conditions {
		if c.Type == corev1.NodeReady {
			gap.Since = c.LastTransitionTime.Time
		}
	}
	if pod == nil {
		return gap, true
	}
	gap.Why = "the controller has not started"
	gap.Since = later(gap.Since, pod.CreationTimestamp.Time)
	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.ContainersReady {
			gap.Since = later(gap.Since, c.LastTransitionTime.Time)
		}
	}
	for _, c := range pod.Status.ContainerStatuses {
		if c.Ready {
			return gap, false
		}
		gap.explain(c)
	}
	return gap, true
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func (g *Gap) explain(c corev1.ContainerStatus) {
	reason := cmp.Or(c.State.Waiting, &corev1.ContainerStateWaiting{}).Reason
	ended := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated, &corev1.ContainerStateTerminated{})
	// A boot ends a container too, but not with the status of an error of its own.
	g.Crashes = c.State.Running == nil && (reason == "CrashLoopBackOff" || ended.ExitCode == 1 && c.RestartCount > 0)
	g.LacksImage = slices.Contains([]string{"ImagePullBackOff", "ErrImagePull", "ErrImageNeverPull", "InvalidImageName"}, reason)
	switch {
	case g.LacksImage:
		g.Crashes = false
		g.Why = "it cannot get the image " + textfile.Foreign(c.Image)
	case g.Crashes:
		log := strings.TrimSpace(ended.Message)
		g.Why = "the controller fails: " + textfile.Foreign(cmp.Or(log[strings.LastIndex(log, "\n")+1:], reason, ended.Reason))
	case c.State.Running != nil:
		g.Why = "the controller runs, but has not written its rules"
	}
}

// Describe returns the names of the nodes, and what the first one lacks.
func Describe(gaps []Gap) (nodes, why string) {
	var names []string
	for _, g := range gaps {
		names = append(names, g.Node)
	}
	return report.Names(names, report.Most), gaps[0].Node + ": " + gaps[0].Why
}

// LookAtPods is the way to the cause of a gap.
func LookAtPods() faults.Action {
	return faults.AnyControlPlane.Look("see the controller's log", "kubectl -n kube-system logs --prefix -l k8s-app="+podparts.Policies.Object)
}
