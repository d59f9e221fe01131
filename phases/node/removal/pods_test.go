package removal

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func TestOnlyPodsWithoutANodeAreRemoved(t *testing.T) {
	api := kubetest.NewMemory()
	if err := api.Set(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1"}}); err != nil {
		t.Fatal(err)
	}
	for name, node := range map[string]string{"lost": "cp-2", "pending": "", "running": "cp-1"} {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: name}, Spec: corev1.PodSpec{NodeName: node}}
		if err := api.Set(pod); err != nil {
			t.Fatal(err)
		}
	}
	pods := &corev1.PodList{}
	if err := removePods(t.Context(), api); err != nil {
		t.Fatal(err)
	}
	if err := api.List(t.Context(), pods, "", ""); err != nil {
		t.Fatal(err)
	}
	var left []string
	for _, pod := range pods.Items {
		left = append(left, pod.Name)
	}
	if diff := cmp.Diff([]string{"pending", "running"}, left); diff != "" {
		t.Errorf("the pods (-want +got):\n%s", diff)
	}
}
