package repair_test

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestRepairGivesKubeProxyNoLoginOfAProxy(t *testing.T) {
	onPlane(t, func(t *testing.T, m *machine) {
		const env = "    env:\n    - name: HTTPS_PROXY\n      value: http://me:hidden@proxy:3128\n"
		m.write("kube-apiserver", strings.Replace(m.text(manifestOf("kube-apiserver")), "    image: ", env+"    image: ", 1))
		set := &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Name: "kube-proxy", Namespace: metav1.NamespaceSystem}}
		m.Without(set)
		m.repair()
		if err := m.API.Get(t.Context(), set); err != nil || strings.Contains(set.String(), "hidden") {
			t.Errorf("%v: %+v", err, set.Spec.Template.Spec.Containers)
		}
	})
}
