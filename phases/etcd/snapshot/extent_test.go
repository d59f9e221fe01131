package snapshot

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func TestExtentFollowsTheChanges(t *testing.T) {
	renewed := func(clock string) []byte {
		return []byte(`{"spec": {"renewTime": "2027-01-08T` + clock + `:00.000000Z"}}`)
	}
	r := newExtentReader()
	for i, c := range []database.Change{
		{Key: []byte("/registry/namespaces/kube-system"), Value: []byte(`{"metadata": {"creationTimestamp": "2027-01-08T08:00:00Z"}}`)},
		{Key: []byte("/registry/minions/cp-1")},
		{Key: []byte("/registry/minions/removed")},
		{Key: []byte("/registry/minions/removed"), Deleted: true},
		{Key: []byte("/registry/pods/shop/web")},
		{Key: []byte("/registry/pods/kube-system/coredns")},
		{Key: []byte("/registry/leases/kube-system/kube-scheduler"), Value: renewed("23:00")}, // by a wrong clock
		{Key: []byte("/registry/leases/kube-system/kube-scheduler"), Value: renewed("10:00")},
		{Key: []byte("/registry/leases/kube-node-lease/worker-1"), Value: renewed("22:00")},
		{Key: []byte("/registry/leases/kube-system/other"), Value: []byte("k8s:enc:secretbox:v1:…")},
	} {
		c.Revision = int64(i + 1)
		r.add(c)
	}
	want := &nodeinfo.Extent{
		Revision: 10, Begin: time.Date(2027, 1, 8, 8, 0, 0, 0, time.UTC), End: time.Date(2027, 1, 8, 10, 0, 0, 0, time.UTC),
		Nodes: []string{"cp-1"}, Pods: []string{"shop/web"},
	}
	if diff := cmp.Diff(want, r.result()); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}
