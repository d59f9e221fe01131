package etcd_test

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.etcd.io/etcd/server/v3/embed"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/etcd/split"
)

// TestSides: the error of two clusters has both, whichever has applied more.
func TestSides(t *testing.T) {
	all := []uint64{1, 2, 3}
	unknown := history.History{Damaged: true} // these members serve no keys
	for _, applied := range []uint64{1, 99} {
		client := serve(t,
			&liar{cluster: 8, id: 9, applied: applied, stale: []uint64{9}},
			&liar{cluster: 7, id: 2, applied: 50, stale: all},
			&liar{cluster: 7, id: 3, applied: 50, stale: all})
		client.SetHealthLimit(time.Minute)
		r, err := client.Health(t.Context())
		want := &split.Split{Members: 3, Sides: []split.Side{
			{ClusterID: "7", Hosts: []string{"c", "d"}, Voters: 3, Quorum: true, History: unknown},
			{ClusterID: "8", Hosts: []string{"j"}, Voters: 1, Quorum: true, History: unknown},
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

// TestHistoriesOfSides: each of two real clusters tells its own past, even without a quorum.
func TestHistoriesOfSides(t *testing.T) {
	t.Parallel()
	old := newLab(t, 2, nil)
	recovered := newLab(t, 1, func(c *embed.Config) {
		c.Name, c.InitialCluster, c.InitialClusterToken = "r1", "r"+c.InitialCluster[1:], "of-a-recovery"
	})
	oldID, newID := old.running["m1"].Server.Cluster().ID().String(), recovered.running["r1"].Server.Cluster().ID().String()
	both := old.dial(old.client("m1"), recovered.client("r1"))
	both.SetHealthLimit(time.Minute)
	expect := func(when string, want map[string]history.History, advised string) {
		t.Helper()
		_, err := both.Health(t.Context())
		found := split.Of(err)
		if found == nil {
			t.Fatalf("%s: no split in %v", when, err)
		}
		got, kept := map[string]history.History{}, ""
		for _, side := range found.Sides {
			got[side.ClusterID] = side.History
		}
		if side, _ := found.Advised(); side != nil {
			kept = side.ClusterID
		}
		if diff := cmp.Diff(want, got); diff != "" || kept != advised {
			t.Errorf("%s: keep %q, want %q; -want +got\n%s", when, kept, advised, diff)
		}
	}
	put := func(l *lab, value []byte) {
		t.Helper()
		_, err := l.dial(l.client("m1")).Write(t.Context(), history.Key, value)
		check(t, err)
	}
	record := func(l *lab, id, replaces string, day int) history.Records {
		list := history.Records{{ClusterID: id, Replaces: []string{replaces}, Time: time.Date(2027, 1, day, 0, 0, 0, 0, time.UTC)}}
		data, err := list.Encode()
		check(t, err)
		put(l, data)
		return list
	}
	expect("without records", map[string]history.History{oldID: {}, newID: {Traces: true}}, "")
	put(recovered, []byte("{damaged"))
	expect("damaged", map[string]history.History{oldID: {}, newID: {Damaged: true, Traces: true}}, "")
	later := history.History{Records: record(recovered, newID, oldID, 2), Traces: true}
	expect("recorded", map[string]history.History{oldID: {}, newID: later}, newID)
	earlier := history.History{Records: record(old, oldID, "1", 1)}
	old.kill("m2")
	expect("without a quorum", map[string]history.History{oldID: earlier, newID: later}, newID)
}
