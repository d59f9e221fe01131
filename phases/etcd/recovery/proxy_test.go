package recovery

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func TestRestoreRestartsFlannelElsewhere(t *testing.T) {
	api := kubetest.NewMemory()
	for _, p := range [][2]string{{"hactl-flannel", "cp-1"}, {"hactl-flannel", "worker-1"}, {"other", "worker-1"}} {
		meta := metav1.ObjectMeta{Namespace: "kube-system", Name: p[0] + "-" + p[1], Labels: map[string]string{"k8s-app": p[0]}}
		check(t, api.Create(t.Context(), &corev1.Pod{ObjectMeta: meta, Spec: corev1.PodSpec{NodeName: p[1]}}))
	}
	check(t, PodNetworkPhase().Apply(t.Context(), &SavedNode{API: api, Name: "cp-1", Limit: time.Minute}))
	var pods corev1.PodList
	check(t, api.List(t.Context(), &pods, "kube-system", ""))
	var left []string
	for _, p := range pods.Items {
		left = append(left, p.Name)
	}
	if slices.Sort(left); !slices.Equal(left, []string{"hactl-flannel-cp-1", "other-worker-1"}) {
		t.Errorf("these pods are left: %v", left)
	}
}
