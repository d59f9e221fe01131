package etcdhost

import (
	"context"

	"github.com/hactl/hactl/etcd"
)

// RestoredUnit returns the unit for a member that has lost its own. It founds no cluster, even if the
// data is gone, too.
func (t *Task) RestoredUnit(ctx context.Context) ([]byte, error) {
	in := t.newCluster()
	in.State = etcd.StateExisting
	return t.unit(ctx, in)
}
