package check

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestRestartsOfARotationAreNoCrashLoop(t *testing.T) {
	ended := time.Date(2027, 1, 10, 5, 16, 37, 0, time.UTC)
	at := func(seconds time.Duration) metav1.Time { return metav1.NewTime(ended.Add(seconds * time.Second)) }
	for name, c := range map[string]struct {
		sandbox, started time.Duration // in seconds since the last run has ended
		isTrouble        bool
	}{
		"RestartedByHactl":      {sandbox: 2, started: 2},
		"Crashed":               {sandbox: -3600, started: 2, isTrouble: true},
		"KeepsLosingItsSandbox": {sandbox: 2, started: 20, isTrouble: true},
	} {
		p := corev1.Pod{Status: corev1.PodStatus{
			Conditions: []corev1.PodCondition{
				{Type: corev1.PodReadyToStartContainers, Status: corev1.ConditionTrue, LastTransitionTime: at(c.sandbox)},
				{Type: corev1.PodReady, Status: corev1.ConditionTrue},
			},
			ContainerStatuses: []corev1.ContainerStatus{{
				Ready: true, RestartCount: 3,
				State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: at(c.started)}},
				LastTerminationState: corev1.ContainerState{
					Terminated: &corev1.ContainerStateTerminated{ExitCode: 137, Reason: "Error", StartedAt: at(-13), FinishedAt: at(0)},
				},
			}},
		}}
		if got := componentTrouble(p, at(-3600).Time, at(60).Time); (got != "") != c.isTrouble {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
