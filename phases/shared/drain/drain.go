// Package drain moves the pods of a node to other nodes before the node is changed.
package drain

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/phases/port/wait"
)

// cordoned is an annotation of nodes that Evict has made unschedulable. Undo leaves
// other nodes as they are.
const cordoned = "hactl.io/cordoned"

const (
	updateLimit = 30 * time.Second
	named       = 5 // pods in an error
)

// Node is a node to drain. The kubelet's credentials are enough for its own node
// (k8s.io/kubernetes v1.37, plugin/pkg/admission/noderestriction).
type Node struct {
	API  kube.API
	Name string
	// Limit is how long the pods may take to end.
	Limit time.Duration
}

// Evict makes the node unschedulable and evicts its pods, which deletes their emptyDir
// volumes. It waits until they have ended. Static pods and those of DaemonSets stay. A pod
// that nothing would create again is refused before anything is changed. On any error, the
// node becomes schedulable again.
func (n Node) Evict(ctx context.Context) error {
	pods, err := n.pods(ctx)
	if err != nil {
		return err
	}
	if single := slices.DeleteFunc(slices.Clone(pods), func(p corev1.Pod) bool { return metav1.GetControllerOf(&p) != nil }); len(single) > 0 {
		return phases.CodeUnsafe.Fault("nothing would create these pods again: "+list(single), nil,
			"delete those that are no longer needed: kubectl delete pod -n NAMESPACE NAME", "or run this without --drain")
	}
	if err := n.schedulable(ctx, false); err != nil {
		return err
	}
	err = wait.For(ctx, n.Limit, wait.Condition{What: "the pods of this node have ended", Check: n.evictAll})
	if err == nil {
		return nil
	}
	undone := n.Undo(context.WithoutCancel(ctx))
	var timeout *wait.TimeoutError
	if errors.As(err, &timeout) {
		err = phases.CodeTimeout.Fault(fmt.Sprintf("could not evict all pods within %s", n.Limit), errors.New(timeout.Last),
			"if a PodDisruptionBudget is in the way, add replicas or change the budget, then run the same command again",
			"or give it more time: --drain-timeout")
	}
	return errors.Join(err, undone)
}

// Undo makes the node schedulable again if Evict has made it unschedulable, also in an
// earlier run.
func (n Node) Undo(ctx context.Context) error { return n.schedulable(ctx, true) }

// Pending reports whether Evict has made the node unschedulable, and Undo not schedulable.
func Pending(node *corev1.Node) bool { return node.Annotations[cordoned] != "" }

func (n Node) schedulable(ctx context.Context, yes bool) error {
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: n.Name}}
	return wait.For(ctx, updateLimit, wait.Condition{What: "node " + n.Name + " is changed", Check: func(ctx context.Context) (bool, string, error) {
		if err := n.API.Get(ctx, node); err != nil {
			return retried(err)
		}
		if yes && !Pending(node) || !yes && node.Spec.Unschedulable {
			return true, "", nil
		}
		node.Spec.Unschedulable = !yes
		if yes {
			delete(node.Annotations, cordoned)
		} else {
			metav1.SetMetaDataAnnotation(&node.ObjectMeta, cordoned, "true")
		}
		return retried(n.API.Update(ctx, node))
	}})
}

// retried returns the result of a check after a call: some errors are worth another one.
func retried(err error) (bool, string, error) {
	if apierrors.IsConflict(err) || kube.Unreachable(err) {
		return false, err.Error(), nil
	}
	return err == nil, "", err
}

// evictAll evicts the pods that are left. It is a check: met when there are none.
func (n Node) evictAll(ctx context.Context) (bool, string, error) {
	pods, err := n.pods(ctx)
	if err != nil || len(pods) == 0 {
		return retried(err)
	}
	status := "still ending: " + list(pods)
	for i := range pods {
		p := &pods[i]
		if p.DeletionTimestamp != nil {
			continue
		}
		err := n.API.Evict(ctx, p)
		switch {
		case apierrors.IsTooManyRequests(err):
			status = name(p) + ": " + budget(err)
		case apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause):
			status = name(p) + " ends with its namespace, which is being deleted"
		case err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err):
			return retried(fmt.Errorf("evict %s: %w", name(p), err))
		}
	}
	return false, status, nil
}

// budget returns why the server refuses an eviction, with the name of the budget.
func budget(err error) string {
	var status apierrors.APIStatus
	if errors.As(err, &status) && status.Status().Details != nil {
		for _, c := range status.Status().Details.Causes {
			if c.Type == policyv1.DisruptionBudgetCause {
				return phases.Foreign(c.Message)
			}
		}
	}
	return phases.Foreign(err.Error())
}

// pods returns the pods of the node that have to leave it.
func (n Node) pods(ctx context.Context) ([]corev1.Pod, error) {
	// The kubelet may list only the pods of its own node.
	query := url.Values{"fieldSelector": {"spec.nodeName=" + n.Name}}
	data, err := n.API.Raw(ctx, "/api/v1/pods?"+query.Encode())
	if err != nil {
		return nil, fmt.Errorf("read the pods of %s: %w", n.Name, err)
	}
	var pods corev1.PodList
	if err := json.Unmarshal(data, &pods); err != nil {
		return nil, fmt.Errorf("read the pods of %s: %w", n.Name, err)
	}
	return slices.DeleteFunc(pods.Items, stays), nil
}

// stays reports whether a pod remains: a static one, one of a DaemonSet, which would come
// back at once, and one that has ended.
func stays(p corev1.Pod) bool {
	owner := metav1.GetControllerOf(&p)
	return p.Annotations[corev1.MirrorPodAnnotationKey] != "" || owner != nil && owner.Kind == "DaemonSet" ||
		p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
}

func name(p *corev1.Pod) string { return p.Namespace + "/" + p.Name }

func list(pods []corev1.Pod) string {
	var names []string
	for i := range pods[:min(len(pods), named)] {
		names = append(names, name(&pods[i]))
	}
	if more := len(pods) - named; more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}
