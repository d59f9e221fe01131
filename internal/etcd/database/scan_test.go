package database

import (
	"fmt"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.uber.org/zap"
)

// Archives record the counts of etcdutl, and reading is linear only while ranges stay small.
func TestSummarize(t *testing.T) {
	const keys, size = 20_000, 2000
	db, err := NewScratch()
	check(t, err)
	defer db.Close()
	name := func(i int) string { return fmt.Sprintf("/%d/%05d", i/1000, i) }
	check(t, Build(db, func(put Put) (int64, error) {
		for i := range keys {
			check(t, put(&mvccpb.KeyValue{Key: []byte(name(i)), Value: make([]byte, size), ModRevision: int64(i + 2)}, 0))
		}
		return keys + 1, nil
	}))
	check(t, Delete(db, "/3/"))
	got, err := Summarize(db)
	check(t, err)
	want, err := snapshot.NewV3(zap.NewNop()).Status(pathOf(db))
	check(t, err)
	if got.Keys != keys-1000 || got.Keys != want.TotalKey || got.Revision != want.Revision {
		t.Errorf("%d keys at revision %d, and etcdutl says %+v", got.Keys, got.Revision, want)
	}
	ranges := make([]int, len(got.Splits)+1)
	for i := range keys {
		at, _ := slices.BinarySearch(got.Splits, name(i))
		ranges[at] += size
	}
	if largest := slices.Max(ranges); largest > 25*rangeSize || len(ranges) > keys/50 {
		t.Errorf("%d ranges, the largest of %d bytes", len(ranges), largest)
	}
	served := 0
	check(t, Each(t.Context(), db, func(*mvccpb.KeyValue, int64) error { served++; return nil }))
	if served != got.Served {
		t.Errorf("etcd's store has %d keys, not %d", served, got.Served)
	}
}
