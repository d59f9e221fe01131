package crashlog

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/wait"
)

// Patience is how long a wait goes on behind something that it has named, in case that ends by itself.
const Patience = 30 * time.Second

// Uninitialized is what ordinary pods wait behind if AllUninitialized is true.
const Uninitialized = "no cloud provider has initialized a Node, so the taint " +
	nodeinfo.UninitializedTaint + " keeps pods off all of them"

// AllUninitialized reports whether each Node waits for an external cloud provider.
func AllUninitialized(nodes []corev1.Node) bool {
	isInitialized := func(n corev1.Node) bool {
		return !slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.Key == nodeinfo.UninitializedTaint })
	}
	return len(nodes) > 0 && !slices.ContainsFunc(nodes, isInitialized)
}

// Unscheduled returns the scheduler's reason to refuse a pod, or "".
func Unscheduled(p corev1.Pod) string {
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Reason == corev1.PodReasonUnschedulable && p.Spec.NodeName == "" {
			return textfile.Foreign("no node takes the pod " + p.Name + ": " + c.Message)
		}
	}
	return ""
}

// KeepsExiting describes a pod whose container is down after several exits, and returns "" for others.
func KeepsExiting(p corev1.Pod) string {
	for _, c := range p.Status.ContainerStatuses {
		ended := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated)
		isDown := c.State.Terminated != nil || c.State.Waiting != nil && c.State.Waiting.Reason == "CrashLoopBackOff"
		// Unknown is the end by a boot of the machine.
		hasFailed := ended != nil && ended.ExitCode != 0 && ended.Reason != "Unknown"
		if isDown && hasFailed && c.RestartCount > 0 && p.DeletionTimestamp == nil {
			return fmt.Sprintf("keeps exiting with code %d", ended.ExitCode)
		}
	}
	return ""
}

// LastLogLine returns the end of a pod's log, "" if that cannot be read in time.
func LastLogLine(ctx context.Context, get func(ctx context.Context, path string) ([]byte, error), p corev1.Pod) string {
	ctx, cancel := context.WithTimeout(ctx, wait.Connect) // its kubelet may be what is broken
	defer cancel()
	line, err := get(ctx, "/api/v1/namespaces/"+p.Namespace+"/pods/"+p.Name+"/log?tailLines=1&limitBytes=1024")
	if err != nil {
		return ""
	}
	return textfile.Foreign(string(line))
}
