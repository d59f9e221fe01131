// Package daemonset takes the rollout of one of hactl's DaemonSets past nodes that are not Ready. The controller
// counts their pods against maxUnavailable, and with enough of them, it replaces no pod at all.
package daemonset

import (
	"context"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/hactl/hactl/internal/port/kube"
)

const (
	// generationLabel has the value that the DaemonSet's annotation had when a pod was made.
	generationLabel = "pod-template-generation"
	// steadyTime is how long a new pod must have been ready before the next one is replaced.
	steadyTime = 5 * time.Second
)

// Rollout is the state of a DaemonSet's pods on the Ready nodes. The zero value is a complete rollout.
type Rollout struct {
	// Outdated are the pods of an earlier template, and Current those of the present one that are ready.
	Outdated, Current []corev1.Pod
	// Starting counts the nodes whose pod is being replaced.
	Starting int
	// Stalled says that the controller leaves the outdated pods alone, because of other nodes.
	Stalled bool
}

// Read returns the rollout of a DaemonSet of kube-system. Unready names the nodes that are not Ready. A DaemonSet
// that does not exist, or whose pods its owner replaces by hand, has a complete one.
func Read(ctx context.Context, api kube.API, name string, unready []string) (r Rollout, _ error) {
	set := &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: name}}
	err := api.Get(ctx, set)
	if apierrors.IsNotFound(err) {
		return r, nil
	}
	status := set.Status
	isUpdated := status.ObservedGeneration >= set.Generation && status.UpdatedNumberScheduled >= status.DesiredNumberScheduled
	if err != nil || isUpdated || set.Spec.Selector == nil || set.Spec.UpdateStrategy.Type == appsv1.OnDeleteDaemonSetStrategyType {
		return r, err
	}
	var pods corev1.PodList
	if err := api.List(ctx, &pods, set.Namespace, metav1.FormatLabelSelector(set.Spec.Selector)); err != nil {
		return r, err
	}
	for _, pod := range pods.Items {
		switch {
		case !metav1.IsControlledBy(&pod, set) || pod.DeletionTimestamp != nil || slices.Contains(unready, pod.Spec.NodeName):
		case pod.Labels[generationLabel] != set.Annotations[appsv1.DeprecatedTemplateGeneration]:
			r.Outdated = append(r.Outdated, pod)
		case isReady(pod):
			r.Current = append(r.Current, pod)
		}
	}
	wanted := int(status.DesiredNumberScheduled)
	r.Starting = max(wanted-len(unready)-len(r.Outdated)-len(r.Current), 0)
	r.Stalled = len(r.Outdated) > 0 && len(unready) >= maxUnavailable(set)
	return r, nil
}

func maxUnavailable(set *appsv1.DaemonSet) int {
	var limit *intstr.IntOrString
	if rolling := set.Spec.UpdateStrategy.RollingUpdate; rolling != nil {
		limit = rolling.MaxUnavailable
	}
	n, _ := intstr.GetScaledValueFromIntOrPercent(limit, int(set.Status.DesiredNumberScheduled), true) // without one, it is 1
	return max(n, 1)
}

func isReady(pod corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// Unready returns the names of the Nodes that are not Ready.
func Unready(ctx context.Context, api kube.API) (names []string, _ error) {
	var nodes corev1.NodeList
	err := api.List(ctx, &nodes, "", "")
	for _, n := range nodes.Items {
		if !kube.NodeReady(n) {
			names = append(names, n.Name)
		}
	}
	return names, err
}

// Roller replaces the outdated pods of a stalled rollout: one alone, and then Width at a time.
type Roller struct {
	API     kube.API
	Name    string
	Unready []string
	// Width is a tenth of the nodes if it is zero.
	Width int

	// readySince is by this machine's clock.
	readySince map[types.UID]time.Time
}

// Advance deletes as many pods as may be replaced now, and returns the rollout as it was before.
func (d *Roller) Advance(ctx context.Context) (Rollout, error) {
	r, err := Read(ctx, d.API, d.Name, d.Unready)
	if err != nil {
		return r, err
	}
	seen, steady := map[types.UID]time.Time{}, 0
	for _, pod := range r.Current {
		if seen[pod.UID] = d.readySince[pod.UID]; seen[pod.UID].IsZero() {
			seen[pod.UID] = time.Now()
		}
		if time.Since(seen[pod.UID]) >= steadyTime {
			steady++
		}
	}
	d.readySince = seen
	r.Starting += len(r.Current) - steady
	if !r.Stalled {
		return r, nil
	}
	width := 1
	if steady > 0 {
		if width = d.Width; width == 0 {
			width = max((len(r.Outdated)+len(r.Current))/10, 1)
		}
	}
	for _, pod := range r.Outdated[:min(max(width-r.Starting, 0), len(r.Outdated))] {
		if err := d.API.Delete(ctx, &pod); err != nil && !apierrors.IsNotFound(err) {
			return r, err
		}
	}
	return r, nil
}
