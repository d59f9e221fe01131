package health_test

import (
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/phases/health"
)

func TestAnOutdatedListOfEtcdHostsIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const two = "--etcd-servers=https://10.0.0.11:2379,https://10.0.0.12:2379"
		w := newWorld(t)
		for name, flag := range map[string]string{"cp-1": two + ",https://10.0.0.13:2379", "cp-2": two + ",https://10.0.0.19:2379"} {
			pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "kube-apiserver-" + name}}
			if err := w.api.Get(t.Context(), pod); err != nil {
				t.Fatal(err)
			}
			pod.Spec.Containers[0].Command = []string{"kube-apiserver", flag}
			w.set(pod)
		}
		advice := func() string {
			return strings.Join(health.NewStatus(health.Gather(t.Context(), &w.task)).Advice.Texts(), "\n")
		}
		if got := advice(); strings.Contains(got, "list of etcd hosts") {
			t.Errorf("with stacked etcd: %s", got)
		}
		if err := w.host.Remove(t.Context(), "/etc/kubernetes/manifests/etcd.yaml"); err != nil {
			t.Fatal(err)
		}
		w.manifest("kube-apiserver", "--client-ca-file=/etc/kubernetes/pki/ca.crt", two)
		const want = "API server of cp-2: it has 10.0.0.19, where etcd has no member, and it lacks https://10.0.0.13:2379"
		if got := advice(); !strings.Contains(got, want) {
			t.Errorf("with external etcd: %s", got)
		}
	})
}
