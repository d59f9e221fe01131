package removal

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// PodsPhase deletes the pods whose Nodes are gone. Kubernetes does that only after a minute, during which their
// controllers replace none of them. So a failure, such as that of a webhook, is only worth a warning. Limit is for each request.
func PodsPhase[T any](api func(*T) kube.API, skip func(*T) string, limit time.Duration) workflow.Phase[T] {
	return workflow.Phase[T]{
		Name: "remove-pods", Title: "delete the pods of the removed Nodes", Writes: []string{"pods without a Node"}, Skip: skip,
		Apply: func(ctx context.Context, task *T) error {
			if err := removePods(ctx, kube.Patient(api(task), limit)); err != nil && ctx.Err() == nil {
				workflow.Warn(ctx, "the pods of the removed Nodes stay for a minute: "+textfile.Foreign(err.Error()))
			}
			return context.Cause(ctx)
		},
	}
}

func removePods(ctx context.Context, api kube.API) error {
	pods := &corev1.PodList{}
	if err := api.List(ctx, pods, "", ""); err != nil {
		return err
	}
	nodes := &kube.NodeMetaList{} // after the pods, so that it has the Node of each new one
	if err := api.List(ctx, nodes, "", ""); err != nil {
		return err
	}
	exists := map[string]bool{}
	for _, n := range nodes.Items {
		exists[n.Name] = true
	}
	for _, pod := range pods.Items {
		if pod.Spec.NodeName == "" || exists[pod.Spec.NodeName] {
			continue
		}
		pod.DeletionGracePeriodSeconds = new(int64(0)) // no kubelet will confirm its end
		if err := api.Delete(ctx, &pod); err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
}
