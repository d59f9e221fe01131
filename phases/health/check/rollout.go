package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// operatorDelay is how long an operator gets to begin a rollout. One that has just been replaced
	// first waits for the Lease of its predecessor, usually for 15 s.
	operatorDelay = 25 * time.Second
	// operatorPause is how long it gets between two changes of a DaemonSet.
	operatorPause = 3 * time.Second
	// helmRelease is the annotation of the objects that helm has made itself.
	helmRelease = "meta.helm.sh/release-name"
)

// RolloutPhase waits, for at most Task.Limit, until the DaemonSets of the pod network run their
// latest pods on all nodes that the cluster reaches. It needs only Task.API.
func RolloutPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{Name: "pod-network", Title: "wait for the pods of the pod network", Apply: awaitRollout}
}

// rollout is the state of the pod network at one moment.
type rollout struct {
	sets []appsv1.DaemonSet
	// pending says what has not happened yet, "" if nothing is missing.
	pending string
	// down are the nodes that the cluster does not reach.
	down []string
}

func awaitRollout(ctx context.Context, t *Task) error {
	var last rollout
	// A DaemonSet that is rolled out may only be one that its operator has not changed yet.
	quiet, since := min(operatorDelay, t.Limit/2), time.Now()
	err := wait.For(ctx, t.Limit, wait.Condition{
		What: "the pod network is rolled out",
		Check: func(ctx context.Context) (bool, string, error) {
			now, err := t.readRollout(ctx)
			if err != nil {
				return false, textfile.Foreign(err.Error()), nil
			}
			begun := now.pending != "" || last.sets != nil && now.generations() != last.generations()
			last = now
			if begun {
				quiet, since = min(operatorPause, quiet), time.Now()
				return false, now.pending, nil
			}
			return now.madeByHelm() || time.Since(since) >= quiet, "its operator may still change it", nil
		},
	})
	if _, late := errors.AsType[*wait.TimeoutError](err); !late {
		return err
	}
	if last.pending == "" && last.sets != nil { // the time has run out in the pause
		return nil
	}
	return t.rolloutFault(ctx, last, err)
}

// admitsHostPods is false for a DaemonSet without pods whose namespace forbids them the host's network. A
// tenant can create one that looks like a pod network, and it would never be rolled out.
func (t *Task) admitsHostPods(ctx context.Context, set appsv1.DaemonSet) bool {
	namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: set.Namespace}}
	if set.Status.CurrentNumberScheduled > 0 || t.API.Get(ctx, namespace) != nil {
		return true
	}
	level := namespace.Labels["pod-security.kubernetes.io/enforce"]
	return level != "baseline" && level != "restricted"
}

func (t *Task) readRollout(ctx context.Context) (r rollout, _ error) {
	var sets appsv1.DaemonSetList
	var nodes corev1.NodeList
	if err := errors.Join(t.API.List(ctx, &sets, "", ""), t.API.List(ctx, &nodes, "", "")); err != nil {
		return r, err
	}
	var without []string
	for _, n := range nodes.Items {
		if slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return t.Key == corev1.TaintNodeUnreachable }) {
			r.down = append(r.down, n.Name)
		} else if !hasNetworkReady(n) {
			without = append(without, n.Name)
		}
	}
	r.sets = []appsv1.DaemonSet{}
	for _, set := range sets.Items {
		if writesCNI(set.Spec.Template.Spec) && t.admitsHostPods(ctx, set) {
			r.sets = append(r.sets, set)
			r.pending = cmp.Or(r.pending, pendingPods(set, int32(len(r.down))))
		}
	}
	switch {
	case r.pending != "" || len(without) == 0:
	case len(r.sets) == 0:
		r.pending = "no DaemonSet writes a CNI configuration"
	case len(without)+len(r.down) == len(nodes.Items): // single nodes may be left out on purpose
		r.pending = "no pod network on " + listNodes(without)
	}
	return r, nil
}

// pendingPods returns "" if a DaemonSet has its latest pods on all nodes but those that are down.
func pendingPods(set appsv1.DaemonSet, down int32) string {
	name, status := "DaemonSet "+set.Namespace+"/"+set.Name, set.Status
	needed := status.DesiredNumberScheduled - down
	switch {
	case status.ObservedGeneration < set.Generation:
		return name + " has just changed"
	case status.NumberAvailable < needed:
		return fmt.Sprintf("%s has %d of %d pods ready", name, status.NumberAvailable, needed)
	// A node that is down uses up maxUnavailable, so no further pod would be replaced.
	case status.UpdatedNumberScheduled < needed && down == 0 && set.Spec.UpdateStrategy.Type != appsv1.OnDeleteDaemonSetStrategyType:
		return fmt.Sprintf("%s has replaced %d of %d pods", name, status.UpdatedNumberScheduled, needed)
	}
	return ""
}

func (r rollout) generations() (text string) {
	for _, set := range r.sets {
		text += fmt.Sprintln(set.Namespace, set.Name, set.Generation)
	}
	return text
}

// madeByHelm reports whether no operator stands between the chart and the DaemonSets.
func (r rollout) madeByHelm() bool {
	return len(r.sets) > 0 && !slices.ContainsFunc(r.sets, func(set appsv1.DaemonSet) bool { return set.Annotations[helmRelease] == "" })
}

// rolloutFault names the pods that do not run, with the reason of the first.
func (t *Task) rolloutFault(ctx context.Context, r rollout, timeout error) error {
	fault := faults.CodeTimeout.Fault(fmt.Sprintf("the pod network is not rolled out after %s", t.Limit), timeout)
	if r.pending != "" {
		fault.Why = errors.New(r.pending)
	}
	stuck := slices.DeleteFunc(unreadyAgents(ctx, t.API, r.sets), func(p corev1.Pod) bool { return slices.Contains(r.down, p.Spec.NodeName) })
	if ranges := findMissingRanges(ctx, t.API, stuck); len(ranges.pods) > 0 { // more time would not help
		cause := ranges.finding()
		fault.Why = fmt.Errorf("%w\n%s\n%s", fault.Why, cause.What, cause.Why)
		fault.Fixes = faults.Offer(ranges.fix())
		return fault
	}
	if len(stuck) == 0 {
		fault.Fixes = faults.Offer(
			faults.AnyControlPlane.Look("see the log of the network's operator, and", "kubectl events --all-namespaces --types Warning"))
	} else {
		// The event about an image would quote a value of the chart.
		reason := cmp.Or(failure(stuck[0]), textfile.Foreign(lastWarning(ctx, t.API, &stuck[0], "")), "not ready")
		fault.Why = fmt.Errorf("%w\nits pod does not work on %s: %s", fault.Why, nodesOf(stuck), reason)
		fault.Fixes = faults.Offer(logCommand(stuck[0]))
	}
	fault.Fixes = fault.Fixes.And("if it only needs more time, raise the timeout of its chart")
	return fault
}
