package rollout

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func TestJoined(t *testing.T) {
	api, changed := kubetest.NewMemory(), time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	r := &Rollout{ID: "new", Nodes: []string{"replaced", "stayed"}}
	record, err := r.object()
	if err != nil {
		t.Fatal(err)
	}
	record.CreationTimestamp = metav1.NewTime(changed.Add(-24 * time.Hour))
	record.ManagedFields = []metav1.ManagedFieldsEntry{{Manager: "hactl", Time: new(metav1.NewTime(changed))}}
	if err := api.Set(record); err != nil {
		t.Fatal(err)
	}
	for name, after := range map[string]time.Duration{"replaced": time.Minute, "stayed": -time.Minute, "added": time.Minute} {
		if err := api.Set(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, CreationTimestamp: metav1.NewTime(changed.Add(after))}}); err != nil {
			t.Fatal(err)
		}
		if err := Joined(t.Context(), api, time.Second, name); err != nil {
			t.Fatal(err)
		}
	}
	nodes := &kube.NodeMetaList{}
	if err := api.List(t.Context(), nodes, "", ""); err != nil {
		t.Fatal(err)
	}
	if got := r.Remaining(nodes.Items); !slices.Equal(got, []string{"stayed"}) {
		t.Errorf("%q have the earlier configuration, want only the node that is older than the change", got)
	}
}
