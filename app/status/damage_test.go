package status

import (
	"errors"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/internal/port/kube"
)

// attention returns what a status with a diagnosis says needs attention.
func attention(t *testing.T, w *apptest.Trio) string {
	t.Helper()
	r, err := Status(t.Context(), &app.App{Ports: w.Ports()}, Input{Diagnose: true})
	if err != nil || r.Healthy {
		t.Fatalf("%v: %+v", err, r)
	}
	var text strings.Builder
	_ = r.Text(&text)
	_, findings, _ := strings.Cut(text.String(), "needs attention:")
	return findings
}

func TestCausesComeFirst(t *testing.T) {
	apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
		w.File("/etc/kubernetes/manifests/kube-controller-manager.yaml", "", 0o600)
		w.Burn(2)
		text := attention(t, w)
		cause := strings.Index(text, "cp-1: /etc/kubernetes/manifests/kube-controller-manager.yaml is empty\n    why  last written at")
		if cause < 0 || cause > strings.Index(text, "cp-2") || strings.Count(text, "kube-controller-manager") != 1 {
			t.Error(text)
		}
	})
}

func TestForbiddenIsNoLostQuorum(t *testing.T) {
	apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
		w.API.Intercept(func(kube.Verb, runtime.Object) error {
			return apierrors.NewForbidden(corev1.Resource("nodes"), "", errors.New("no binding"))
		})
		if text := attention(t, w); !strings.Contains(text, "refuses this user") || strings.Contains(text, "quorum") {
			t.Error(text)
		}
	})
}

func TestNodeWithoutANetwork(t *testing.T) {
	apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-2"}}
		err := w.API.Get(t.Context(), node)
		node.Status.Conditions = append(node.Status.Conditions, corev1.NodeCondition{
			Type: corev1.NodeNetworkUnavailable, Status: corev1.ConditionTrue, Message: "Calico is shutting down on this node",
		})
		if err := errors.Join(err, w.API.Set(node)); err != nil {
			t.Fatal(err)
		}
		if text := attention(t, w); !strings.Contains(text, "cp-2: the node has no pod network (Calico is shutting down") {
			t.Error(text)
		}
	})
}

func TestExtensionsWithoutAServer(t *testing.T) {
	apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
		const service = `"service": {"namespace": "shop", "name": "gone"}`
		for path, items := range map[string]string{
			"/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations": `{"metadata": {"name": "guard"}, "webhooks": [
				{"name": "strict.example.com", "rules": [{"resources": ["pods"]}], "clientConfig": {` + service + `}},
				{"name": "lenient.example.com", "failurePolicy": "Ignore", "rules": [{}], "clientConfig": {` + service + `}}]}`,
			"/apis/apiregistration.k8s.io/v1/apiservices": `{"metadata": {"name": "v1.metrics.example.com"}, "spec": {` + service + `}}`,
		} {
			w.API.HandleRaw(path, func() ([]byte, error) { return []byte(`{"items": [` + items + `]}`), nil })
		}
		text := attention(t, w)
		for _, want := range []string{"strict.example.com has no server", "Service shop/gone does not exist", "kubectl delete apiservice v1.metrics"} {
			if !strings.Contains(text, want) || strings.Contains(text, "lenient") {
				t.Errorf("want %q:%s", want, text)
			}
		}
	})
}
