package check

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func TestNamesAreTriedUnlessTheClusterIsMeantToHaveNoDNS(t *testing.T) {
	for name, c := range map[string]struct {
		disabled             bool
		port                 int32
		tried, advisesRepair bool
	}{
		"Deleted":        {disabled: false, port: 80, tried: true, advisesRepair: true},
		"Disabled":       {disabled: true, port: 80},
		"OtherInstaller": {disabled: true, port: 53, tried: true},
	} {
		t.Run(name, func(t *testing.T) {
			api := kubetest.NewMemory()
			err := api.Put(t.Context(), &corev1.Service{
				ObjectMeta: metav1.ObjectMeta{Name: "own", Namespace: "names"},
				Spec:       corev1.ServiceSpec{Ports: []corev1.ServicePort{{Port: c.port}}},
			})
			if err != nil {
				t.Fatal(err)
			}
			s := &starter{Task: &Task{API: api, DNSDisabled: c.disabled, Limit: time.Minute}, api: api}
			if _, err := s.survey(t.Context()); err != nil {
				t.Fatal(err)
			}
			if tried := s.Setup.NoDNS == ""; tried != c.tried {
				t.Errorf("names are tried: %t (%q)", tried, s.Setup.NoDNS)
			}
			causes := s.dnsCauses(t.Context())
			if len(causes) != 1 || strings.Contains(causes[0].Fix.String(), "repair") != c.advisesRepair {
				t.Errorf("the causes: %+v", causes)
			}
		})
	}
}
