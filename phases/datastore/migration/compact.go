package migration

import (
	"cmp"
	"context"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

// CompactInSteps is Compact for an etcd with little room. Values are stored in the order of their
// revisions, and to drop a revision, etcd copies its neighbours. One compaction over many recent
// large values copies most of them at once. So each step passes about that many bytes of the values
// below a prefix, and reuses the pages that the previous one has freed.
func (s Store) CompactInSteps(ctx context.Context, prefix string, bytes int64) error {
	type value struct{ revision, size int64 }
	var values []value
	now, err := s.each(ctx, prefix, func(kv *mvccpb.KeyValue) error {
		values = append(values, value{kv.ModRevision, int64(len(kv.Value))})
		return nil
	})
	if err != nil {
		return err
	}
	slices.SortFunc(values, func(a, b value) int { return cmp.Compare(a.revision, b.revision) })
	var steps []int64
	var passed int64
	for _, v := range values {
		if passed += v.size; passed >= bytes {
			steps, passed = append(steps, v.revision), 0
		}
	}
	if len(steps) > 0 { // their last neighbours are superseded soon after them
		for last, gap := steps[len(steps)-1], int64(2); last+gap < now; gap *= 2 {
			steps = append(steps, last+gap)
		}
	}
	for _, revision := range steps {
		if err := s.CompactTo(ctx, revision); err != nil {
			return err
		}
	}
	return s.Compact(ctx)
}
