package drain

import (
	"context"
	"path"
	"strings"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/hactl/hactl/phases"
)

// closedBudget names the budgets of a pod if no waiting opens them: one that needs all its pods, or several,
// which the API server does not support. It refuses no drain, because some operators change a budget once
// the node is cordoned. It also counts the pod's budgets in f.
func (s *surveyor) closedBudget(ctx context.Context, f *finding, p *corev1.Pod) (string, error) {
	budgets, known := s.budgets[p.Namespace]
	if !known {
		at := path.Join("/apis/policy/v1/namespaces", p.Namespace, "poddisruptionbudgets")
		err := each(ctx, s.api, at, "", func(b *policyv1.PodDisruptionBudget) bool {
			budgets = append(budgets, b)
			return true
		})
		if ignoreDenied(err) != nil {
			return "", err
		}
		s.budgets[p.Namespace] = budgets
	}
	var names []string
	closed := false
	for _, b := range budgets {
		selector, err := metav1.LabelSelectorAsSelector(b.Spec.Selector)
		if err == nil && selector.Matches(labels.Set(p.Labels)) {
			names = append(names, b.Name)
			closed = len(names) > 1 || b.Status.DisruptionsAllowed == 0 && b.Status.DesiredHealthy >= b.Status.ExpectedPods
		}
	}
	f.budgets[p.UID] = len(names)
	if !closed || p.Status.Phase == corev1.PodPending { // which no budget protects
		return "", nil
	}
	return strings.Join(names, " with "), nil
}

// refusedByBudget tells the refusal of an eviction from a busy server, which has the same status. The refusal for
// several budgets is a server error without a reason, but so is a timeout of etcd.
func (f *finding) refusedByBudget(p *corev1.Pod, err error) bool {
	unexplained := apierrors.IsInternalError(err) && apierrors.ReasonForError(err) == metav1.StatusReasonUnknown
	return unexplained && f.budgets[p.UID] > 1 || apierrors.HasStatusCause(err, policyv1.DisruptionBudgetCause)
}

// budget returns why the server refuses an eviction, with the name of the budget.
func budget(err error) string {
	cause, has := apierrors.StatusCause(err, policyv1.DisruptionBudgetCause)
	if has {
		return phases.Foreign(cause.Message)
	}
	return phases.Foreign(err.Error())
}
