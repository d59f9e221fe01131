package check

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func networkAgent(generation int64, updated, available int32) *appsv1.DaemonSet {
	set := &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Namespace: "net", Name: "agent", Generation: generation}}
	set.Spec.Template.Spec = corev1.PodSpec{HostNetwork: true, Volumes: []corev1.Volume{{
		VolumeSource: corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{Path: cniDir}},
	}}}
	set.Status = appsv1.DaemonSetStatus{
		ObservedGeneration: generation, DesiredNumberScheduled: 2, UpdatedNumberScheduled: updated, NumberAvailable: available,
	}
	return set
}

// The operator begins after ten seconds, when the DaemonSet still looks rolled out.
func TestRolloutWaitsForTheOperator(t *testing.T) {
	for name, finishes := range map[string]bool{"Finishes": true, "Stalls": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := kubetest.NewMemory()
				set := func(agent *appsv1.DaemonSet) {
					if err := api.Set(agent); err != nil {
						t.Error(err)
					}
				}
				set(networkAgent(1, 2, 2))
				began := time.Now()
				time.AfterFunc(10*time.Second, func() { set(networkAgent(2, 1, 1)) })
				if finishes {
					time.AfterFunc(time.Minute, func() { set(networkAgent(2, 2, 2)) })
				}
				err := awaitRollout(t.Context(), &Task{API: api, Limit: 5 * time.Minute})
				if took := time.Since(began); (err == nil) != finishes || took < time.Minute || finishes && took > 70*time.Second {
					t.Errorf("after %s: %v", took, err)
				}
			})
		})
	}
}

func TestRolloutIgnoresATenantsDaemonSet(t *testing.T) {
	for level, ignored := range map[string]bool{"baseline": true, "restricted": true, "privileged": false} {
		synctest.Test(t, func(t *testing.T) {
			api, alike := kubetest.NewMemory(), networkAgent(1, 0, 0)
			alike.Namespace = "shop"
			shop := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "shop", Labels: map[string]string{"pod-security.kubernetes.io/enforce": level}}}
			if err := errors.Join(api.Set(shop), api.Set(alike), api.Set(networkAgent(1, 2, 2))); err != nil {
				t.Fatal(err)
			}
			if err := awaitRollout(t.Context(), &Task{API: api, Limit: time.Minute}); (err == nil) != ignored {
				t.Errorf("%s: %v", level, err)
			}
		})
	}
}
