package drain

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

// Await waits until the workloads of drained nodes have as many ready pods as before, or as they want
// now. Of a node that leaves, only the pods count that another node would take. The limit starts again
// with each pod that becomes ready.
// The consent has the operator's exceptions.
func Await(ctx context.Context, api kube.API, limit time.Duration, before nodeinfo.DrainForecast, c Consent) error {
	a, err := newAwaiter(ctx, api, limit, c)
	if err != nil {
		return err
	}
	for _, d := range before.Nodes {
		err := a.awaitDrain(ctx, withEarlier(d, a.remembered))
		if err == nil && len(a.remembered) > 0 {
			err = forget(ctx, a.api, d.Node)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// awaiter waits for workloads.
type awaiter struct {
	api        kube.API
	limit      time.Duration
	regardless bool
	exceptions *exceptions
	remembered []nodeinfo.Drain
}

func newAwaiter(ctx context.Context, api kube.API, limit time.Duration, c Consent) (a *awaiter, err error) {
	a = &awaiter{api: kube.Patient(api, readPatience), limit: limit, regardless: c.AllowDisruption}
	a.exceptions, err = newExceptions(api, c)
	if err == nil {
		a.remembered, err = Remembered(ctx, a.api)
	}
	return a, err
}

func (a *awaiter) awaitDrain(ctx context.Context, d nodeinfo.Drain) error {
	node, err := getNode(ctx, a.api, d.Node)
	if err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	rebooted := node != nil && node.Status.NodeInfo.BootID != d.BootID
	counts := func(p *corev1.Pod) bool { return !rebooted || !slices.Contains(d.Containers, containerOf(p)) }
	for _, w := range slices.Concat(d.Daemons, d.Workloads) {
		err := a.await(ctx, w, nodeinfo.NotAwaited, func(ctx context.Context, c *controller) (int, string, error) {
			want := expected(d, w)
			switch {
			case w.Kind == daemonSet && d.Leaves:
				return 0, "", nil
			case w.Kind == daemonSet:
				return daemonProgress(ctx, a.api, c, d.Node, counts)
			case !c.Custom, w.Generation != 0 && c.Generation != w.Generation: // an edit may have scaled it down
				want = min(want, c.Desired)
			}
			return progressOf(ctx, a.api, c, want, counts)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// containerOf returns the ID of a pod's first container, or "".
func containerOf(p *corev1.Pod) string {
	if len(p.Status.ContainerStatuses) == 0 {
		return ""
	}
	return p.Status.ContainerStatuses[0].ContainerID
}

// expected returns how many ready pods a workload should have after the drain of a node.
func expected(d nodeinfo.Drain, w nodeinfo.Workload) int {
	switch {
	case !d.Leaves && (!d.Cordoned || w.Obstacle == nodeinfo.Stays):
		return w.Ready
	case w.Custom && w.Desired <= 1: // it may exist for the sake of its node
		return 0
	}
	return w.Ready - w.Here + w.Movable
}

// progress returns the number of a workload's ready pods and, if that is too low, what is missing.
type progress func(context.Context, *controller) (n int, missing string, _ error)

// await waits until nothing is missing, the workload is gone, or it has the exception that ends this wait.
func (a *awaiter) await(ctx context.Context, w nodeinfo.Workload, unless nodeinfo.Allowance, now progress) error {
	if a.regardless || w.Allows.Has(unless) {
		return nil
	}
	var most atomic.Int64 // the largest number of ready pods so far
	title := textfile.Foreign(w.Title())
	condition := wait.Condition{What: title + " is available again"}
	condition.Check = func(ctx context.Context) (bool, string, error) {
		c, err := readController(ctx, a.api, w)
		if c == nil || err != nil || w.UID != "" && c.UID != "" && c.UID != w.UID {
			return retried(err)
		}
		n, missing, err := now(ctx, c)
		if err != nil || missing == "" {
			return retried(err)
		}
		most.Store(max(most.Load(), int64(n)))
		clear(a.exceptions.metadata) // an annotation may be the answer to this very wait
		a.exceptions.grant(ctx, &w, nil)
		return w.Allows.Has(unless), missing, nil
	}
	condition.Progress = func(context.Context) string { return fmt.Sprintf("%d of its pods are ready", most.Load()) }
	err := wait.For(ctx, a.limit, condition)
	if timeout, is := errors.AsType[*wait.TimeoutError](err); is {
		return faults.CodeTimeout.Fault(fmt.Sprintf("%s has not come back within %s", title, a.limit), errors.New(timeout.Last)).With(
			faults.AnyControlPlane.Run("see why", describe(w)),
			faults.Say("if it is only slow: --drain-timeout"),
			except(w, unless),
			faults.Say(regardless))
	}
	return err
}

// progressOf is the progress towards a number of ready pods, of those that counts accepts.
func progressOf(ctx context.Context, api kube.API, c *controller, want int, counts func(*corev1.Pod) bool) (int, string, error) {
	n, err := c.serving(ctx, api, want, counts)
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
			return p.Name + " has no node: " + textfile.Foreign(c.Message)
		}
	}
	for _, c := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		if c.State.Waiting != nil {
			return p.Name + " waits: " + textfile.Foreign(c.State.Waiting.Reason)
		}
	}
	return p.Name + " is not ready"
}
