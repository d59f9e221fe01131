package drain

import (
	"bytes"
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
)

// ignoringCosts goes with each offer of the exception ignore-budget.
const ignoringCosts = "its pods are then deleted although the budget forbids it, which can cause downtime or lose data"

// budgets are PodDisruptionBudgets of one namespace.
type budgets []*policyv1.PodDisruptionBudget

// readBudgets returns none to a kubelet, which may not see them.
func readBudgets(ctx context.Context, api kube.API, namespace string) (all budgets, _ error) {
	at := path.Join("/apis/policy/v1/namespaces", namespace, "poddisruptionbudgets")
	err := each(ctx, api, at, "", func(b *policyv1.PodDisruptionBudget) bool {
		all = append(all, b)
		return true
	})
	return all, ignoreDenied(err)
}

// of returns the budgets that select a pod.
func (all budgets) of(p *corev1.Pod) budgets {
	return slices.DeleteFunc(slices.Clone(all), func(b *policyv1.PodDisruptionBudget) bool {
		selector, err := metav1.LabelSelectorAsSelector(b.Spec.Selector)
		return err != nil || !selector.Matches(labels.Set(p.Labels))
	})
}

func (all budgets) names() string {
	var names []string
	for _, b := range all {
		names = append(names, b.Name)
	}
	return strings.Join(names, " with ")
}

// closed reports whether the budgets of a pod allow no eviction even if all pods are ready: one that needs
// them all, or several, which the API server does not support.
func (all budgets) closed() bool {
	if len(all) != 1 {
		return len(all) > 1
	}
	status := all[0].Status
	return status.DisruptionsAllowed == 0 && status.DesiredHealthy >= status.ExpectedPods
}

// manager names the controller that manages one of the budgets, or returns "".
func (all budgets) manager() (name string) {
	for _, b := range all {
		name = cmp.Or(name, managerOf(b))
	}
	return name
}

// appliers are the beginnings of the field managers that only apply what people have written.
var appliers = []string{
	"kubectl", "helm", "hactl", "argocd", "kustomize-controller", "terraform", "hashicorp", "pulumi", "before-first-apply",
}

// managerOf returns the owner of a budget, or else a program that has written its specification: not every
// controller sets an owner. An unknown program counts as a controller, because waiting for it does no harm.
func managerOf(b *policyv1.PodDisruptionBudget) string {
	if len(b.OwnerReferences) > 0 {
		owner := cmp.Or(metav1.GetControllerOf(b), &b.OwnerReferences[0])
		return textfile.Foreign("the controller of " + owner.Kind + " " + owner.Name)
	}
	for _, entry := range b.ManagedFields {
		wroteSpec := entry.FieldsV1 != nil && bytes.Contains(entry.FieldsV1.GetRawBytes(), []byte(`"f:spec"`))
		applies := slices.ContainsFunc(appliers, func(name string) bool { return strings.HasPrefix(strings.ToLower(entry.Manager), name) })
		if wroteSpec && !applies {
			return textfile.Foreign(entry.Manager)
		}
	}
	return ""
}

// noteBudgets gives the workload of a pod what its budgets mean for a drain, and counts them in f. A closed
// budget refuses no drain, because its controller may open it once the node is cordoned.
func (s *surveyor) noteBudgets(ctx context.Context, f *finding, p *corev1.Pod) (err error) {
	all, known := s.budgets[p.Namespace]
	if !known {
		if all, err = readBudgets(ctx, s.api, p.Namespace); err != nil {
			return err
		}
		s.budgets[p.Namespace] = all
	}
	own, w := all.of(p), f.subjects[p.UID]
	f.budgets[p.UID] = len(own)
	w.BudgetManager = cmp.Or(w.BudgetManager, own.manager())
	if !collides(*w) {
		w.DNSCollision = dnsCollision(ctx, s.api, *w, p, own)
	}
	if own.closed() && p.Status.Phase != corev1.PodPending { // which no budget protects
		w.Budget = cmp.Or(w.Budget, own.names())
	}
	return nil
}

// refusedByBudget tells the refusal of an eviction from a busy server, which has the same status, and from a
// budget that has yet to be computed, for which the server asks to try again. The refusal for several budgets
// is a server error without a reason, but so is a timeout of etcd.
func (f *finding) refusedByBudget(p *corev1.Pod, err error) bool {
	unexplained := apierrors.IsInternalError(err) && apierrors.ReasonForError(err) == metav1.StatusReasonUnknown
	_, undecided := apierrors.SuggestsClientDelay(err)
	return unexplained && f.budgets[p.UID] > 1 || apierrors.HasStatusCause(err, policyv1.DisruptionBudgetCause) && !undecided
}

// refusedPod is one whose eviction a budget has refused, with the server's words.
type refusedPod struct {
	*corev1.Pod
	why string
}

// explainRefusals returns what has held a drain up, and the fixes. It reads the budgets again, because
// controllers create some during a drain. A budget that nobody manages comes first: the controller of another
// one may be waiting for its pod to leave.
func (e *eviction) explainRefusals(ctx context.Context) (status string, fixes []faults.Action) {
	for _, p := range e.refused {
		all, _ := readBudgets(ctx, e.API, p.Namespace) // without them, no exception is offered
		own := all.of(p.Pod)
		status = name(p.Pod) + ": " + p.why
		look := "kubectl describe pdb -n " + textfile.Foreign(p.Namespace)
		collision := dnsCollision(ctx, e.API, nodeinfo.Workload{}, p.Pod, own)
		switch manager := own.manager(); {
		case collision.Command != "":
			return name(p.Pod) + ": " + collision.String(), []faults.Action{collision.Fix()}
		case manager != "":
			status += "; the budget " + textfile.Foreign(own.names()) + " is managed by " + manager
			fixes = []faults.Action{faults.AnyControlPlane.Run("see in the status and the log of that controller what it waits for; for its budgets", look)}
		case len(own) == 0:
			fixes = []faults.Action{faults.AnyControlPlane.Run("see which budget is in the way, and who manages it", look)}
		default:
			exception := except(e.found.subjectOf(p.Pod), nodeinfo.IgnoreBudget)
			exception.Text += " (" + ignoringCosts + ")"
			return status, []faults.Action{faults.Say("add replicas or change the budget, then run the same command again"), exception}
		}
	}
	return status, fixes
}

// budget returns why the server refuses an eviction, with the name of the budget.
func budget(err error) string {
	cause, has := apierrors.StatusCause(err, policyv1.DisruptionBudgetCause)
	if has {
		return textfile.Foreign(cause.Message)
	}
	return textfile.Foreign(err.Error())
}
