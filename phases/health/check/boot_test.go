package check

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

// After a boot, the runtime reports the earlier containers as ended with 255, until their pod has a new sandbox.
// Each boot has counted as a restart.
func TestAContainerThatABootHasEndedIsNoFailure(t *testing.T) {
	for earlierBoots := range int32(3) {
		now := time.Now()
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "coredns-x", Labels: map[string]string{"k8s-app": "kube-dns"}}}
		pod.Spec.NodeName = "w-1"
		pod.Status.Conditions = []corev1.PodCondition{
			{Type: corev1.ContainersReady, Status: corev1.ConditionFalse, LastTransitionTime: metav1.NewTime(now.Add(-3 * time.Second))},
		}
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{{
			RestartCount: earlierBoots,
			State:        corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 255, Reason: "Unknown"}},
		}}
		api := kubetest.NewMemory()
		if err := api.Set(pod); err != nil {
			t.Fatal(err)
		}
		for _, f := range FailingPods(t.Context(), api, now).Findings {
			t.Errorf("after %d earlier boots: %s", earlierBoots, f.What)
		}
	}
}

func TestOnlyACrashSoonAfterItsStartIsARepeatedFailure(t *testing.T) {
	for name, c := range map[string]struct {
		restarts, exitCode int32
		ran                time.Duration
		want               bool
	}{
		"a third crash":            {2, 1, time.Second, true},
		"a second crash":           {1, 1, time.Second, false},
		"a clean end":              {2, 0, time.Second, false},
		"a shutdown after an hour": {2, 2, time.Hour, false},
	} {
		end := time.Now()
		ended := &corev1.ContainerStateTerminated{
			ExitCode: c.exitCode, Reason: "Error", StartedAt: metav1.NewTime(end.Add(-c.ran)), FinishedAt: metav1.NewTime(end),
		}
		status := corev1.ContainerStatus{RestartCount: c.restarts, State: corev1.ContainerState{Terminated: ended}}
		if got := failsAgain(status); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestAnOldPodThatRunsDoesNotKeepFailing(t *testing.T) {
	now := time.Now()
	pod := corev1.Pod{ObjectMeta: metav1.ObjectMeta{CreationTimestamp: metav1.NewTime(now.Add(-time.Hour))}}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{
		RestartCount: 5, Ready: true, State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{}},
	}}
	if keepsFailing(pod, now) {
		t.Error("it counts as failing")
	}
}

func TestAThirdBootIsJudgedAsTheFirst(t *testing.T) {
	now := time.Now()
	ago := func(d time.Duration) metav1.Time { return metav1.NewTime(now.Add(-d)) }
	for name, c := range map[string]struct {
		unready time.Duration
		ended   corev1.ContainerStateTerminated
	}{
		"SandboxTakes35Seconds": {35 * time.Second, corev1.ContainerStateTerminated{ExitCode: 255, Reason: "Unknown"}},
		"ShutdownAfterFiveMinutes": {3 * time.Second, corev1.ContainerStateTerminated{
			ExitCode: 2, Reason: "Error", StartedAt: ago(6 * time.Minute), FinishedAt: ago(time.Minute),
		}},
	} {
		t.Run(name, func(t *testing.T) {
			for earlierBoots := range int32(3) {
				pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "coredns-x", Labels: map[string]string{"k8s-app": "kube-dns"}}}
				pod.Spec.NodeName, pod.Status.Phase = "w-1", corev1.PodRunning
				pod.Status.Conditions = []corev1.PodCondition{
					{Type: corev1.ContainersReady, Status: corev1.ConditionFalse, LastTransitionTime: ago(c.unready)},
					{Type: corev1.PodReadyToStartContainers, Status: corev1.ConditionFalse, LastTransitionTime: ago(c.unready)},
				}
				pod.Status.ContainerStatuses = []corev1.ContainerStatus{{RestartCount: earlierBoots, State: corev1.ContainerState{Terminated: &c.ended}}}
				api := kubetest.NewMemory()
				if err := api.Set(pod); err != nil {
					t.Fatal(err)
				}
				for _, f := range FailingPods(t.Context(), api, now).Findings {
					if strings.Contains(f.What, "CrashLoopBackOff") {
						t.Errorf("after %d earlier boots: %s", earlierBoots, f.What)
					}
				}
			}
		})
	}
}
