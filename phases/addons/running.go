package addons

import (
	"context"
	"errors"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/nodedns"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// startLimit is how long an addon's first new pod may take, with the pull of its image.
	startLimit = 4 * time.Minute
	// steadyTime is how long it must stay ready: kube-proxy has no probe, so it is ready from its
	// start until it crashes.
	steadyTime = 3 * time.Second
	// downLimit is how long a run waits for an addon that was down before it.
	downLimit = 10 * time.Second
)

// RunningPhase waits until a pod of each addon's current template is ready. The controller
// replaces the others, which takes long in a large cluster.
func RunningPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "addons-running", Title: "wait for the new pods of the addons", Hidden: true,
		Apply: func(ctx context.Context, t *Task) error {
			if err := t.rollPastBadNodes(ctx); err != nil {
				return err
			}
			for _, name := range t.enabled() {
				w := &podWatch{api: t.API, addon: name}
				limit, wasDown := startLimit, slices.Contains(t.before.down, name)
				if wasDown {
					limit = downLimit
				}
				err := wait.For(ctx, limit, wait.Condition{What: "a new pod of " + name + " is ready", Check: w.check})
				var late *wait.TimeoutError
				if errors.As(err, &late) && wasDown {
					workflow.Warn(ctx, name+" had no ready pod before this run, and may still be down; "+
						"see why: kubectl -n kube-system get pods,events")
					continue
				}
				if late != nil {
					return faults.CodeTimeout.Fault("the new pods of "+name+" do not run", err,
						"see why: kubectl -n kube-system get pods,events", "then run the same command again")
				}
				if err != nil {
					return err
				}
			}
			return t.before.forget(ctx)
		},
	}
}

// podWatch follows the pods of one addon.
type podWatch struct {
	api   kube.API
	addon string
	since time.Time // since when a new pod is ready
}

func (p *podWatch) check(ctx context.Context) (bool, string, error) {
	w, err := readWorkload(ctx, p.api, p.addon)
	switch {
	case err != nil:
		return false, err.Error(), nil
	case w != nil && !w.observed:
		return false, "its controller has not seen the change", nil
	case w == nil || w.wanted == 0:
		return true, "", nil
	}
	pods := &corev1.PodList{}
	if err := p.api.List(ctx, pods, metav1.NamespaceSystem, "k8s-app="+w.template.Labels["k8s-app"]); err != nil {
		return false, err.Error(), nil
	}
	current := slices.DeleteFunc(pods.Items, func(pod corev1.Pod) bool { return !w.describes(&pod) })
	if w.updated > 0 && slices.ContainsFunc(current, podReady) {
		if p.since.IsZero() {
			p.since = time.Now()
		}
		return time.Since(p.since) >= steadyTime || slices.ContainsFunc(current, longReady), "it has just started", nil
	}
	p.since = time.Time{}
	if reason := p.excuse(ctx, w, current); reason != "" {
		workflow.Warn(ctx, "no new pod of "+p.addon+" runs yet: "+reason)
		return true, "", nil
	}
	return false, podState(current), nil
}

// excuse returns why no new pod can run for now, although nothing is wrong with the addon.
func (p *podWatch) excuse(ctx context.Context, w *workload, current []corev1.Pod) string {
	if w.manual {
		return "its rollout is paused, or waits for the old pods to be deleted"
	}
	if p.addon == CoreDNS && w.ready == 0 {
		if nodes, err := roster.Nodes(ctx, p.api); err == nil && !slices.ContainsFunc(nodes, kube.NodeReady) {
			return "no control plane is Ready, so the pod network may be missing"
		}
	}
	if p.addon == CoreDNS || w.ready == 0 || w.ready == w.wanted || len(current) > 0 && podState(current) != noState {
		return ""
	}
	// A DaemonSet counts the pod of a node that is down against maxUnavailable.
	nodes := &corev1.NodeList{}
	if p.api.List(ctx, nodes, "", "") != nil {
		return ""
	}
	for _, n := range nodes.Items {
		if slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeUnreachable }) {
			return "its rollout waits for node " + n.Name + ", which is unreachable"
		}
	}
	return ""
}

// describes reports whether a pod has the versions and the restart mark of the template. A
// webhook may have changed the registry.
func (w *workload) describes(pod *corev1.Pod) bool {
	for _, want := range w.template.Spec.Containers {
		if !slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool {
			tag := roster.Tag(c.Image)
			return c.Name == want.Name && (tag == "" || tag == roster.Tag(want.Image))
		}) {
			return false
		}
	}
	isOwn := pod.Labels[nodedns.Label] == w.template.Labels[nodedns.Label]
	return isOwn && pod.DeletionTimestamp == nil && pod.Annotations[restartedAt] == w.template.Annotations[restartedAt]
}

func podReady(pod corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, isReady)
}

func isReady(c corev1.PodCondition) bool {
	return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
}

// longReady reports whether a pod has been ready for longer than the nodes' clocks differ.
func longReady(pod corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return isReady(c) && time.Since(c.LastTransitionTime.Time) > time.Minute
	})
}

const noState = "it is not ready"

// podState says why new pods are not ready.
func podState(pods []corev1.Pod) string {
	if len(pods) == 0 {
		return "none was created"
	}
	for _, pod := range pods {
		if why := crashlog.Unscheduled(pod); why != "" {
			return why
		}
		for _, c := range pod.Status.ContainerStatuses {
			if w := c.State.Waiting; w != nil {
				return textfile.Foreign(pod.Name + ": " + w.Reason + " " + w.Message)
			}
		}
	}
	return noState
}
