package drain

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestMaySoonBeReady(t *testing.T) {
	ago := func(d time.Duration) metav1.Time { return metav1.NewTime(time.Now().Add(-d)) }
	running := func(since time.Duration, restarts int32) corev1.ContainerStatus {
		return corev1.ContainerStatus{RestartCount: restarts,
			State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: ago(since)}}}
	}
	backOff := corev1.ContainerStatus{RestartCount: 9,
		State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}}}
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		age, unready time.Duration
		container    corev1.ContainerStatus
		want         bool
	}{
		"new":                          {time.Minute, time.Minute, backOff, true},
		"its kubelet has restarted":    {day, 6 * time.Second, running(day, 0), true},
		"the same after an old crash":  {day, 6 * time.Second, running(time.Hour, 1), true},
		"its probe has failed so long": {day, 6 * time.Minute, running(day, 0), false},
		"between two crashes":          {day, 6 * time.Second, running(time.Second, 9), false},
		"after a crash":                {day, 6 * time.Second, backOff, false},
	} {
		p := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{CreationTimestamp: ago(c.age)}, Status: corev1.PodStatus{
			Conditions:        []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionFalse, LastTransitionTime: ago(c.unready)}},
			ContainerStatuses: []corev1.ContainerStatus{c.container},
		}}
		if got := maySoonBeReady(p); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
		if p.DeletionTimestamp = new(ago(0)); maySoonBeReady(p) {
			t.Errorf("%s: it is awaited although it is being deleted", name)
		}
	}
}
