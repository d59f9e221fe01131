package etcd_test

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/split"
)

// TestSides: the error of two clusters has both, whichever has applied more.
func TestSides(t *testing.T) {
	all := []uint64{1, 2, 3}
	for _, applied := range []uint64{1, 99} {
		client := serve(t,
			&liar{cluster: 8, id: 9, applied: applied, stale: []uint64{9}},
			&liar{cluster: 7, id: 2, applied: 50, stale: all},
			&liar{cluster: 7, id: 3, applied: 50, stale: all})
		client.SetHealthLimit(time.Minute)
		r, err := client.Health(t.Context())
		want := &split.Split{Members: 3, Sides: []split.Side{
			{ClusterID: "7", Hosts: []string{"c", "d"}, Voters: 3, Quorum: true},
			{ClusterID: "8", Hosts: []string{"j"}, Voters: 1, Quorum: true},
		}}
		if diff := cmp.Diff(*want, *split.Of(err)); diff != "" || !errors.Is(err, etcd.ErrClusters) {
			t.Errorf("%v (-want +got):\n%s", err, diff)
		}
		own, ownErr := split.Own{Owner: etcd.Owner{Cluster: 7, Member: 2}, Name: "c"}.Side(r, err)
		if voters, healthy := own.Voters(); ownErr != nil || voters != 3 || healthy != 2 {
			t.Errorf("a member of the majority sees %d of %d voters, %v", healthy, voters, ownErr)
		}
		_, twinErr := split.Own{Owner: etcd.Owner{Cluster: 8, Member: 9}, Name: "twin"}.Side(r, err)
		if !errors.Is(twinErr, etcd.ErrUnreachable) {
			t.Errorf("a stopped member with the same IDs takes another for itself: %v", twinErr)
		}
	}
}
