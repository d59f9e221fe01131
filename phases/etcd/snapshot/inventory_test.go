package snapshot

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func TestInventory(t *testing.T) {
	s := newSaved(t)
	for key, value := range map[string]string{
		nodes + "worker-1":        `{"kind": "Node"}`,
		nodes + "sealed":          "k8s:enc:kms:v2:vault:x",
		nodes + "fenced":          `{"kind": "Node", "spec": {"taints": [{"key": "node.kubernetes.io/out-of-service"}]}}`,
		allPods + "shop/placed":   `{"metadata": {"uid": "1"}, "spec": {"nodeName": "worker-1"}}`,
		allPods + "shop/deleted":  `{"metadata": {"uid": "2", "deletionTimestamp": "2027-01-01T00:00:00Z"}, "spec": {"nodeName": "worker-1"}}`,
		allPods + "shop/orphaned": `{"metadata": {"uid": "3"}, "spec": {"nodeName": "gone"}}`,
		allPods + "shop/pending":  `{"metadata": {"uid": "4"}}`,
		allPods + "shop/fenced":   `{"metadata": {"uid": "5"}, "spec": {"nodeName": "fenced"}}`,
		allPods + "shop/further":  `{"metadata": {"uid": "6"}, "spec": {"nodeName": "sealed"}}`,
		allPods + "shop/sealed":   "k8s:enc:kms:v2:vault:x",
		allPods + "shop/damaged":  "k8s\x00\xff",
	} {
		_, err := s.user.Put(t.Context(), key, value)
		check(t, err)
	}
	_, err := s.save(t, "/a", nil)
	check(t, err)
	c, err := Open(t.Context(), s.host, "/a", sealed.Key{})
	check(t, err)
	defer c.Close()
	got, err := c.Inventory(t.Context(), nil)
	check(t, err)
	want := &nodeinfo.Inventory{
		Nodes:      map[string][]string{"worker-1": {"1"}, "sealed": {"6"}, "fenced": {}},
		Unreadable: []string{"shop/damaged", "shop/sealed"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}
