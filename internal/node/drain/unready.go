package drain

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/nodeinfo"
)

const (
	// startingTime is how long a pod may be unready before it counts as stuck.
	startingTime = time.Minute
	// mostExplained is how many unready workloads have a reason, which keeps the result small.
	mostExplained = 100
)

// whyStuck returns why a pod is not ready, or "" if it may still be starting. The scheduler's refusal counts at once.
func whyStuck(p *corev1.Pod, now time.Time) string {
	if p.DeletionTimestamp != nil {
		return ""
	}
	since := p.CreationTimestamp.Time
	for _, c := range p.Status.Conditions {
		switch {
		case c.Type == corev1.PodScheduled && c.Reason == corev1.PodReasonUnschedulable:
			return fmt.Sprintf("no node takes %s: %.200s", p.Name, c.Message)
		case c.Type == corev1.PodReady && c.LastTransitionTime.After(since):
			since = c.LastTransitionTime.Time
		}
	}
	isNew := now.Sub(since) < startingTime
	for _, c := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		// Each crash of a container without a probe renews the time of the condition.
		if waiting := c.State.Waiting; waiting != nil && (!isNew || c.RestartCount > 1) {
			return fmt.Sprintf("%s is in the state %.60s", p.Name, cmp.Or(waiting.Reason, "Waiting"))
		}
	}
	if isNew {
		return ""
	}
	return p.Name + " stays unready"
}

// unready returns the workloads that are stuck and have no ready pod, in the order of their names.
func (c *census) unready() (list []nodeinfo.UnreadyWorkload) {
	for workload, why := range c.stuck {
		if c.ready[workload] == 0 {
			list = append(list, nodeinfo.UnreadyWorkload{Workload: workload, Why: why})
		}
	}
	slices.SortFunc(list, func(a, b nodeinfo.UnreadyWorkload) int { return cmp.Compare(a.Workload, b.Workload) })
	for i := mostExplained; i < len(list); i++ {
		list[i].Why = ""
	}
	return list
}
