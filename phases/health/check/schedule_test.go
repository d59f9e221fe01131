package check

import (
	"testing"
	"testing/synctest"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func TestScheduleWaitsForControllersThatBackOff(t *testing.T) {
	for name, c := range map[string]struct {
		limit, pause time.Duration
		isBroken     bool
	}{
		"TwoPauses":  {5 * time.Minute, 2 * time.Minute, false},
		"Stuck":      {5 * time.Minute, 4 * time.Minute, true},
		"ShortLimit": {20 * time.Second, time.Minute, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				api := kubetest.NewMemory()
				s := &starter{Task: &Task{}, cluster: &survey{nodes: []corev1.Node{{}}}}
				s.API, s.Limit, s.Setup.ID = api, c.limit, "run"
				job := s.ordinaryJob()
				controller := time.AfterFunc(c.pause, func() {
					meta := metav1.ObjectMeta{Namespace: job.Namespace, Name: "pod", Labels: map[string]string{batchv1.JobNameLabel: job.Name}}
					if err := api.Create(t.Context(), &corev1.Pod{ObjectMeta: meta, Spec: corev1.PodSpec{NodeName: "worker"}}); err != nil {
						t.Error(err)
					}
				})
				defer controller.Stop()
				if path := s.schedule(t.Context()); (path.State == Broken) != c.isBroken {
					t.Errorf("got %+v", path)
				}
			})
		})
	}
}
