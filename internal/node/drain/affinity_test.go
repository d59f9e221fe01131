package drain_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/drain/draintest"
)

// laterAffinity gives the Deployment coredns a required anti-affinity. No pod that runs has it, because none with
// it finds a node.
type laterAffinity struct{ systemAPI }

func (a laterAffinity) Raw(ctx context.Context, path string) ([]byte, error) {
	data, err := a.systemAPI.Raw(ctx, path)
	if err != nil || !strings.HasSuffix(path, "/deployments/coredns") {
		return data, err
	}
	var d appsv1.Deployment
	if err := json.Unmarshal(data, &d); err != nil {
		return nil, err
	}
	d.Spec.Template.Spec.Affinity = &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{
		RequiredDuringSchedulingIgnoredDuringExecution: []corev1.PodAffinityTerm{{
			LabelSelector: &metav1.LabelSelector{MatchLabels: d.Spec.Template.Labels}, TopologyKey: corev1.LabelHostname,
		}},
	}}
	return json.Marshal(d)
}

func TestADrainNamesAnAntiAffinityThatCameLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(&draintest.App{Name: "coredns", Replicas: 2, Standby: true, Spread: true})
		s.drain.API = laterAffinity{systemAPI{draintest.API{Cluster: s.Cluster}, true}}
		code, text := s.evict(t.Context())
		if code != faults.CodeUnsafe || !strings.Contains(text, "kubectl -n kube-system patch deployment/coredns") {
			t.Errorf("exit code %d:\n%s", code, text)
		}
	})
}
