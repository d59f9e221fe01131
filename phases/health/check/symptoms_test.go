package check

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func TestAFirstErrorOfAPodIsNoFailure(t *testing.T) {
	for name, c := range map[string]struct {
		reason  string
		unready time.Duration
		fails   bool
	}{
		"the kubelet has just started": {"CreateContainerConfigError", 7 * time.Second, false},
		"the error stays":              {"CreateContainerConfigError", time.Minute, true},
		"one pull has failed":          {"ErrImagePull", time.Second, false},
		"the pull has failed again":    {"ImagePullBackOff", time.Second, true},
		"it crashes again":             {"CrashLoopBackOff", time.Second, true},
	} {
		now := time.Now()
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "coredns-x", Labels: map[string]string{"k8s-app": "kube-dns"}}}
		pod.Spec.NodeName = "w-1"
		pod.Status.Conditions = []corev1.PodCondition{
			{Type: corev1.PodReady, Status: corev1.ConditionFalse, LastTransitionTime: metav1.NewTime(now.Add(-time.Hour))}, // its node was down
			{Type: corev1.ContainersReady, Status: corev1.ConditionFalse, LastTransitionTime: metav1.NewTime(now.Add(-c.unready))},
		}
		pod.Status.ContainerStatuses = []corev1.ContainerStatus{
			{State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: c.reason}}},
		}
		api := kubetest.NewMemory()
		if err := api.Set(pod); err != nil {
			t.Fatal(err)
		}
		if findings := FailingPods(t.Context(), api, now).Findings; (len(findings) > 0) != c.fails {
			t.Errorf("%s: the findings are %+v", name, findings)
		}
	}
}
