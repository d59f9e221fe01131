package kubevip

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// State says whether a kube-vip could take the address.
type State string

// The states.
const (
	Running State = "running"
	// Starting is a kube-vip that has not run yet, or has ended after a run that lasted.
	Starting State = "starting"
	// Exiting is one that ends soon after each start. With a wrong interface, its exit code is 0.
	Exiting State = "keeps exiting"
	// Stopped is one that the kubelet cannot start, as without its image.
	Stopped State = "not running"
)

// Works reports whether a kube-vip in this state can take the address now.
func (s State) Works() bool { return s == Running }

// steady is how long a kube-vip must have run to have accepted its settings. It has no probe.
const steady = 5 * time.Second

// run is one container of a kube-vip. Ended is zero while it runs.
type run struct{ Started, Ended time.Time }

func (r run) brief(now time.Time) bool {
	if r.Ended.IsZero() {
		return now.Sub(r.Started) < steady
	}
	return r.Ended.Sub(r.Started) < steady
}

// stateOfRuns judges a kube-vip by its containers, the newest first.
func stateOfRuns(runs []run, now time.Time) State {
	switch {
	case len(runs) == 0:
		return Stopped
	case len(runs) > 1 && runs[0].brief(now) && runs[1].brief(now):
		return Exiting
	case runs[0].Ended.IsZero():
		return Running
	case runs[0].brief(now):
		return Exiting
	}
	return Starting
}

// State judges the instance by the status of its pod. That status is stale if the host is down, so ask
// the host's API server too: kube-vip can do nothing without it.
func (i *Instance) State(pod *corev1.Pod, now time.Time) State {
	at := slices.IndexFunc(pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool { return s.Name == i.Container })
	if at < 0 {
		return Starting
	}
	status := pod.Status.ContainerStatuses[at]
	var runs []run
	for _, s := range []corev1.ContainerState{status.State, status.LastTerminationState} {
		switch {
		case s.Running != nil:
			runs = append(runs, run{Started: s.Running.StartedAt.Time})
		case s.Terminated != nil:
			// The kubelet reports no times for a container that it has lost.
			runs = append(runs, run{Started: s.Terminated.StartedAt.Time, Ended: s.Terminated.FinishedAt.Time})
			if s.Terminated.FinishedAt.IsZero() {
				runs[len(runs)-1].Ended = now
			}
		}
	}
	if waiting := status.State.Waiting; waiting != nil && waiting.Reason != "CrashLoopBackOff" {
		if waiting.Reason == "ContainerCreating" || waiting.Reason == "PodInitializing" {
			return Starting
		}
		return Stopped
	}
	return stateOfRuns(runs, now)
}
