package restart

import (
	"context"
	"crypto/sha256"
	"fmt"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
)

// chore is work for a leader that starts no container: a ReplicaSet without replicas for the controller
// manager, and a pod that fits no node for the scheduler. Each answers in the object's status.
type chore struct {
	api             kube.API
	component, node string
	posted          time.Time
}

func (c *chore) object() kube.Object {
	name := fmt.Sprintf("hactl-trial-%.4x", sha256.Sum256([]byte(c.node)))
	own := map[string]string{"hactl.io/trial": name}
	meta := metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: name}
	spec := corev1.PodSpec{NodeSelector: own, Containers: []corev1.Container{{Name: "none", Image: "registry.k8s.io/pause"}}}
	if c.component == scheduler {
		return &corev1.Pod{ObjectMeta: meta, Spec: spec}
	}
	return &appsv1.ReplicaSet{ObjectMeta: meta, Spec: appsv1.ReplicaSetSpec{
		Replicas: new(int32), Selector: &metav1.LabelSelector{MatchLabels: own},
		Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: own}, Spec: spec},
	}}
}

// isDone posts the chore at first. It is true for one that admission refuses, which says nothing of the leader.
func (c *chore) isDone(ctx context.Context) bool {
	object := c.object()
	if c.posted.IsZero() {
		err := c.api.Create(ctx, object)
		switch {
		case err == nil:
			c.posted = time.Now()
		case apierrors.IsAlreadyExists(err): // a killed run has left it
			_ = c.api.Delete(ctx, object)
		default:
			return !kube.Temporary(err) || apierrors.IsInternalError(err)
		}
		return false
	}
	_ = c.api.Get(ctx, object) // an object that was not read has no status
	set, isSet := object.(*appsv1.ReplicaSet)
	if isSet {
		return set.Status.ObservedGeneration > 0
	}
	return len(object.(*corev1.Pod).Status.Conditions) > 0
}

func (c *chore) withdraw(ctx context.Context) {
	if c.posted.IsZero() {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wait.Busy)
	defer cancel()
	_ = c.api.Delete(ctx, c.object()) // otherwise the next trial does
	c.posted = time.Time{}
}
