package addons

import (
	"context"
	"errors"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// restartedAt is the annotation of kubectl rollout restart (kubectl v0.37, polymorphichelpers).
const restartedAt = "kubectl.kubernetes.io/restartedAt"

// RestartPhase restarts kube-proxy on all nodes, one after the other, if its configuration is
// newer than one of its pods: it reads the file only when it starts.
func RestartPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "restart-kube-proxy", Title: "restart kube-proxy on all nodes", Writes: []string{"DaemonSet kube-system/kube-proxy: annotation " + restartedAt},
		Skip: func(t *Task) string { return unless(!t.Cluster.ProxyDisabled, "the cluster has no kube-proxy") },
		Observe: func(ctx context.Context, t *Task) (workflow.State, error) {
			set, err := t.outdatedProxy(ctx)
			return workflow.DoneIf(set == nil, err)
		},
		Apply: func(ctx context.Context, t *Task) error {
			return kube.Retry(ctx, t.API, t.Limit, "DaemonSet kube-system/"+KubeProxy, func(ctx context.Context) error {
				set, err := t.outdatedProxy(ctx)
				if err != nil || set == nil {
					return err
				}
				metav1.SetMetaDataAnnotation(&set.Spec.Template.ObjectMeta, restartedAt, t.Now().UTC().Format(time.RFC3339))
				return t.API.Update(ctx, set)
			})
		},
	}
}

// outdatedProxy returns kube-proxy's DaemonSet if a pod of it began before the latest change
// of the configuration, and it was not restarted since.
func (t *Task) outdatedProxy(ctx context.Context) (*appsv1.DaemonSet, error) {
	meta := metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: KubeProxy}
	set, conf, pods := &appsv1.DaemonSet{ObjectMeta: meta}, &corev1.ConfigMap{ObjectMeta: meta}, &corev1.PodList{}
	err := errors.Join(t.API.Get(ctx, set), t.API.Get(ctx, conf), t.API.List(ctx, pods, meta.Namespace, "k8s-app="+KubeProxy))
	if err != nil {
		if apierrors.IsNotFound(err) {
			err = nil // it was deleted by hand
		}
		return nil, err
	}
	changed := conf.CreationTimestamp.Time
	for _, f := range conf.ManagedFields {
		if f.Time != nil && f.Time.After(changed) {
			changed = f.Time.Time
		}
	}
	if at, err := time.Parse(time.RFC3339, set.Spec.Template.Annotations[restartedAt]); err == nil && !at.Before(changed) {
		return nil, nil
	}
	for _, p := range pods.Items {
		if p.CreationTimestamp.Time.Before(changed) {
			return set, nil
		}
	}
	return nil, nil
}
