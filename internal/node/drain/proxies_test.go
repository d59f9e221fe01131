package drain

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func TestOnlyKubeProxyWithFlannelIsKnownToPreferTheOwnNode(t *testing.T) {
	for daemons, wantOther := range map[string]bool{
		"kube-system/kube-proxy kube-system/hactl-flannel":                            false,
		"kube-system/kube-proxy kube-flannel/kube-flannel-ds":                         false,
		"kube-system/hactl-flannel":                                                   true,
		"kube-system/kube-proxy kube-system/cilium":                                   true,
		"kube-system/kube-proxy calico-system/calico-node shop/flannel":               true,
		"kube-system/kube-proxy kube-system/hactl-flannel kube-system/node-local-dns": true,
	} {
		var pods corev1.PodList
		for daemon := range strings.FieldsSeq(daemons) {
			namespace, name, _ := strings.Cut(daemon, "/")
			owner := metav1.OwnerReference{APIVersion: "apps/v1", Kind: daemonSet, Name: name, Controller: new(true)}
			pods.Items = append(pods.Items, corev1.Pod{
				ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Labels: map[string]string{"k8s-app": name}, OwnerReferences: []metav1.OwnerReference{owner}},
				Spec:       corev1.PodSpec{NodeName: "w-1"},
			})
		}
		api := kubetest.NewMemory()
		api.HandleRaw("/api/v1/pods", func() ([]byte, error) { return json.Marshal(pods) })
		if got, err := TakeCensus(t.Context(), api, time.Now()); err != nil || got.Exposures["w-1"].OtherProxy != wantOther {
			t.Errorf("%s: %+v, %v", daemons, got, err)
		}
	}
}
