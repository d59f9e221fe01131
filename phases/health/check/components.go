package check

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
)

const (
	// componentLimit is how long a component may be unready after its own start, or that of something that it needs.
	componentLimit = 90 * time.Second
	// manyRestarts is how often a component must have restarted before one more short run counts.
	manyRestarts = 3
	// thirdBackOff is how long a kubelet waits by default before it starts a container after that many failures.
	thirdBackOff = 20 * time.Second
)

// Signals are what the kubelets report of the pods that the cluster needs.
type Signals struct {
	Findings []faults.Finding
	// Starting names the pods that are unready, but not yet for long enough to be a finding.
	Starting []string
}

// FailingComponents returns, without a change, the static pods of control planes that stay unready or keep restarting.
// It leaves out what it cannot read, and the nodes that are not ready, whose pods' states are outdated.
func FailingComponents(ctx context.Context, api kube.API, now time.Time) (s Signals) {
	pods, _ := roster.Pods(ctx, api, "")
	nodes, _ := roster.Nodes(ctx, api)
	for _, p := range pods {
		isStatic := p.Annotations[corev1.MirrorPodAnnotationKey] != "" && p.DeletionTimestamp == nil
		isOnReadyNode := slices.ContainsFunc(nodes, func(n corev1.Node) bool { return n.Name == p.Spec.NodeName && isReadyNode(n) })
		if !isStatic || !isOnReadyNode {
			continue
		}
		switch trouble := componentTrouble(p, lastUpheaval(p, pods, nodes), now); {
		case trouble != "":
			s.Findings = append(s.Findings, faults.Finding{
				Code: faults.ComponentFailing, Node: p.Spec.NodeName, Thing: textfile.Foreign(p.Labels["component"]),
				What: "the pod " + p.Name + " " + trouble, Why: textfile.Foreign(lastWarning(ctx, api, &p, "")),
			}.With(faults.AnyControlPlane.Look("see its probes and events", "kubectl -n "+p.Namespace+" describe pod "+p.Name)))
		case !ready(p):
			s.Starting = append(s.Starting, p.Name)
		}
	}
	return s
}

// componentTrouble returns "" for a pod that works, or whose state an upheaval explains.
func componentTrouble(p corev1.Pod, upheaval, now time.Time) string {
	if now.Sub(upheaval) <= componentLimit {
		return ""
	}
	for _, c := range p.Status.ContainerStatuses {
		last := c.LastTerminationState.Terminated
		if c.RestartCount >= manyRestarts && endedEarly(last, upheaval, now) && !wasRecreated(p, c) {
			return fmt.Sprintf("keeps restarting: %d times so far, last with exit code %d (%s)",
				c.RestartCount, last.ExitCode, textfile.Foreign(last.Reason))
		}
	}
	if keepsFailing(p, now) {
		return "fails: " + failure(p)
	}
	since := latest(containersUnreadySince(p), lastStart(p))
	if !ready(p) && now.Sub(since) > componentLimit {
		return "stays unready"
	}
	return ""
}

// endedEarly reports whether a recent run was short, although it began when all that it needs was there.
// The runtime knows no reason for the end of a run that a boot has ended.
func endedEarly(run *corev1.ContainerStateTerminated, upheaval, now time.Time) bool {
	if run == nil || run.Reason == "Unknown" || !run.StartedAt.After(upheaval.Add(lasting)) {
		return false
	}
	return run.FinishedAt.Sub(run.StartedAt.Time) < steadyRun && now.Sub(run.FinishedAt.Time) < steadyRun
}

// wasRecreated reports whether a container's last run was ended by removing its pod from the runtime, as hactl restarts
// one, three times in a rotation. A crash keeps the sandbox, and a runtime that keeps losing it causes a back-off.
func wasRecreated(p corev1.Pod, c corev1.ContainerStatus) bool {
	ended := c.LastTerminationState.Terminated.FinishedAt.Time
	hasNewSandbox := slices.ContainsFunc(p.Status.Conditions, func(sandbox corev1.PodCondition) bool {
		return sandbox.Type == corev1.PodReadyToStartContainers && !sandbox.LastTransitionTime.Time.Before(ended)
	})
	return hasNewSandbox && c.State.Running != nil && c.State.Running.StartedAt.Sub(ended) < thirdBackOff
}

// lastUpheaval returns when a control plane last came or went, or a component that the pod needs last started. An outage
// or an upgrade of those makes healthy components restart.
func lastUpheaval(p corev1.Pod, all []corev1.Pod, nodes []corev1.Node) (at time.Time) {
	for _, n := range nodes {
		for _, c := range n.Status.Conditions {
			if c.Type == corev1.NodeReady {
				at = latest(at, c.LastTransitionTime.Time)
			}
		}
	}
	needs := []string{roster.Etcd}
	if own := p.Labels["component"]; own != roster.Etcd && own != roster.APIServer {
		needs = append(needs, roster.APIServer)
	}
	for _, other := range all {
		if other.Name != p.Name && slices.Contains(needs, other.Labels["component"]) {
			at = latest(at, lastStart(other))
		}
	}
	return at
}

func lastStart(p corev1.Pod) (at time.Time) {
	for _, c := range p.Status.ContainerStatuses {
		if running := c.State.Running; running != nil {
			at = latest(at, running.StartedAt.Time)
		}
	}
	return at
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func isReadyNode(n corev1.Node) bool {
	return slices.ContainsFunc(n.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	})
}

// stillStarting names the pods that have a ready node, and are unready within the limit.
func stillStarting(ctx context.Context, api kube.API, pods []corev1.Pod, now time.Time) (names []string) {
	var nodes corev1.NodeList
	if !slices.ContainsFunc(pods, func(p corev1.Pod) bool { return !ready(p) }) || api.List(ctx, &nodes, "", "") != nil {
		return nil
	}
	for _, p := range pods {
		isOnReadyNode := slices.ContainsFunc(nodes.Items, func(n corev1.Node) bool { return n.Name == p.Spec.NodeName && isReadyNode(n) })
		isOver := p.DeletionTimestamp != nil || p.Status.Phase == corev1.PodFailed || p.Status.Phase == corev1.PodSucceeded
		if ready(p) || isOver || !isOnReadyNode || keepsFailing(p, now) {
			continue
		}
		if len(stayUnready([]corev1.Pod{p}, nodes.Items, now)) == 0 {
			names = append(names, p.Name)
		}
	}
	return names
}
