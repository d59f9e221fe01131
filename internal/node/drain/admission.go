package drain

import (
	"context"
	"errors"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	resourcehelper "k8s.io/component-helpers/resource"

	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

// webhookPatience is how long a webhook that fails is asked again: it may only be restarting.
const webhookPatience = 5 * time.Second

// dryRun asks the API server whether it would create a pod. It returns the server's refusal, or else
// an error if there is no answer.
func dryRun(ctx context.Context, api kube.API, p *corev1.Pod) (refusal, err error) {
	began := time.Now()
	err = wait.For(ctx, readPatience, wait.Condition{What: "the API server admits a pod", Check: func(ctx context.Context) (bool, string, error) {
		refusal = kube.Admit(ctx, api, p)
		if apierrors.IsInternalError(refusal) { // which is how a webhook fails
			return time.Since(began) >= webhookPatience, "", nil
		}
		if kube.Temporary(refusal) {
			return retried(refusal)
		}
		return true, "", nil
	}})
	var status apierrors.APIStatus
	switch {
	case err != nil:
		return nil, err
	case apierrors.IsAlreadyExists(refusal): // the pod has the name of the old one, which matters only after admission
		return nil, nil
	case refusal != nil && !errors.As(refusal, &status):
		return nil, refusal
	}
	return refusal, nil
}

// refusalOf returns why the API server would not admit the replacement of a pod, nil if it would.
func refusalOf(ctx context.Context, api kube.API, c *controller, old *corev1.Pod) (refusal, err error) {
	refusal, err = dryRun(ctx, api, c.replacement(old))
	switch {
	case refusal == nil, apierrors.IsInternalError(refusal):
		return refusal, err
	case c.Custom: // the copy of a pod has passed the mutating webhooks, which may not take it a second time
		return nil, nil
	case apierrors.HasStatusCause(refusal, corev1.NamespaceTerminatingCause):
		return nil, nil
	case !apierrors.IsForbidden(refusal):
		return refusal, nil
	}
	full, err := quotaIsFull(ctx, api, old)
	if full || err != nil {
		return nil, err
	}
	return refusal, nil
}

// quotaIsFull reports whether a quota has room for the replacement of a pod only once that has gone.
// The quota then refuses the dry run, but not the real replacement.
func quotaIsFull(ctx context.Context, api kube.API, old *corev1.Pod) (full bool, err error) {
	err = each(ctx, api, inNamespace(old.Namespace, "resourcequotas"), "", func(q *corev1.ResourceQuota) bool {
		for name, hard := range q.Status.Hard {
			used, withOneMore := q.Status.Used[name], usage(old, name)
			withOneMore.Add(used)
			full = full || used.Cmp(hard) <= 0 && withOneMore.Cmp(hard) > 0
		}
		return !full
	})
	return full, err
}

// usage returns how much of a quota's resource a pod takes.
func usage(p *corev1.Pod, name corev1.ResourceName) resource.Quantity {
	if name == corev1.ResourcePods || name == "count/pods" {
		return *resource.NewQuantity(1, resource.DecimalSI)
	}
	if limited, is := strings.CutPrefix(string(name), "limits."); is {
		return resourcehelper.PodLimits(p, resourcehelper.PodResourcesOptions{})[corev1.ResourceName(limited)]
	}
	return requestsOf(p)[corev1.ResourceName(strings.TrimPrefix(string(name), "requests."))]
}

// failingWebhook is refusalOf for a kubelet, which may create only mirror pods of its own node. A
// webhook is called for such a pod by its namespace and labels, as for the real replacement. Only
// the failure of that call counts, because a verdict would be about another pod.
func failingWebhook(ctx context.Context, api kube.API, node *corev1.Node, old *corev1.Pod) (refusal, err error) {
	mirror := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{
		Namespace: old.Namespace, Name: old.Name, Labels: old.Labels,
		Annotations:     map[string]string{corev1.MirrorPodAnnotationKey: "dry-run"},
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Node", Name: node.Name, UID: node.UID, Controller: new(true)}},
	}}
	mirror.Spec = corev1.PodSpec{NodeName: node.Name, SecurityContext: old.Spec.SecurityContext}
	for _, c := range old.Spec.Containers {
		mirror.Spec.Containers = append(mirror.Spec.Containers,
			corev1.Container{Name: c.Name, Image: c.Image, SecurityContext: c.SecurityContext})
	}
	refusal, err = dryRun(ctx, api, mirror)
	if !apierrors.IsInternalError(refusal) {
		return nil, err
	}
	return refusal, nil
}
