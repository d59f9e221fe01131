package drain

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/phases/port/wait"
)

// Await waits until the workloads of drained nodes have as many ready pods as before, or as they want
// now. Of a node that leaves, only the pods count that another node would take. The limit starts again
// with each pod that becomes ready.
func Await(ctx context.Context, api kube.API, limit time.Duration, before nodeinfo.DrainForecast) error {
	for _, d := range before.Nodes {
		for _, w := range d.Workloads {
			if err := awaitWorkload(ctx, api, limit, w, expected(d, w)); err != nil {
				return err
			}
		}
	}
	return nil
}

// expected returns how many ready pods a workload should have after the drain of a node.
func expected(d nodeinfo.Drain, w nodeinfo.Workload) int {
	switch {
	case !d.Leaves:
		return w.Ready
	case w.Custom && w.Desired <= 1: // it may exist for the sake of its node
		return 0
	}
	return w.Ready - w.Here + w.Movable
}

func awaitWorkload(ctx context.Context, api kube.API, limit time.Duration, w nodeinfo.Workload, want int) error {
	if want == 0 {
		return nil
	}
	var most atomic.Int64 // the largest number of ready pods so far
	condition := wait.Condition{What: w.Title() + " is available again"}
	condition.Check = func(ctx context.Context) (bool, string, error) {
		n, missing, err := progressOf(ctx, api, w, want)
		if err != nil {
			return retried(err)
		}
		most.Store(max(most.Load(), int64(n)))
		return missing == "", missing, nil
	}
	condition.Progress = func(context.Context) string {
		return fmt.Sprintf("%d of %d pods are ready", most.Load(), want)
	}
	err := wait.For(ctx, limit, condition)
	if timeout, is := errors.AsType[*wait.TimeoutError](err); is {
		return phases.CodeTimeout.Fault(fmt.Sprintf("%s has not come back within %s", w.Title(), limit), errors.New(timeout.Last)).With(
			nodeinfo.AnyControlPlane.Run("see why", describe(w)),
			nodeinfo.Say("if it is only slow: --drain-timeout"),
			nodeinfo.Say(regardless))
	}
	return err
}

// progressOf returns the number of a workload's ready pods and, if that is too low, what is missing.
func progressOf(ctx context.Context, api kube.API, w nodeinfo.Workload, want int) (n int, missing string, _ error) {
	c, err := readController(ctx, api, w)
	if c == nil || err != nil {
		return 0, "", err
	}
	if !c.Custom {
		want = min(want, c.Desired)
	}
	n, err = c.serving(ctx, api, want, func(*corev1.Pod) bool { return true })
	if n >= want || err != nil {
		return n, "", err
	}
	why := "its controller has not created the others"
	err = c.eachPod(ctx, api, func(p *corev1.Pod) bool {
		if ready(p) || p.DeletionTimestamp != nil {
			return true
		}
		why = whyNotReady(p)
		return false
	})
	return n, fmt.Sprintf("%d of %d pods are ready; %s", n, want, why), err
}

// whyNotReady quotes the scheduler or the kubelet.
func whyNotReady(p *corev1.Pod) string {
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse {
			return p.Name + " has no node: " + phases.Foreign(c.Message)
		}
	}
	for _, c := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		if c.State.Waiting != nil {
			return p.Name + " waits: " + phases.Foreign(c.State.Waiting.Reason)
		}
	}
	return p.Name + " is not ready"
}
