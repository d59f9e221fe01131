package drain

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// startPatience is how long a pod that is not ready counts as starting.
const startPatience = 5 * time.Minute

// maySoonBeReady reports whether a drain should wait for a pod that is not ready: one that is new, or has just lost
// its readiness while its containers run on. A kubelet that restarts reports its pods so, until it has probed them.
// A pod that keeps crashing loses its readiness again and again, and must not pass for the second replica.
func maySoonBeReady(p *corev1.Pod) bool {
	isNew := time.Since(p.CreationTimestamp.Time) < startPatience
	wasJustReady := time.Since(lastChange(p)) < startPatience
	runsOn := !slices.ContainsFunc(p.Status.ContainerStatuses, hasJustEnded)
	return p.DeletionTimestamp == nil && (isNew || wasJustReady && runsOn)
}

// hasJustEnded reports whether a container does not run, or has just been restarted.
func hasJustEnded(c corev1.ContainerStatus) bool {
	running := c.State.Running
	return running == nil || c.RestartCount > 0 && time.Since(running.StartedAt.Time) < startPatience
}

// lastChange is when a pod was created, or has last gained or lost its readiness.
func lastChange(p *corev1.Pod) time.Time {
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodReady && !c.LastTransitionTime.IsZero() {
			return c.LastTransitionTime.Time
		}
	}
	return p.CreationTimestamp.Time
}
