package database

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"os"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/lease"
	"go.etcd.io/etcd/server/v3/lease/leasepb"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"
)

// Put adds a key to a database. The key keeps its revisions and its lease. A lease that the
// database does not have yet is granted for ttl seconds.
type Put func(kv *mvccpb.KeyValue, ttl int64) error

// Build writes a database of etcd into an empty file. The keys are those that fill puts, with
// different mod revisions; fill returns the revision at which it has read them. All revisions up
// to that one count as compacted.
func Build(db *os.File, fill func(Put) (revision int64, err error)) error {
	var failed error
	err := guard(func() error {
		c := backend.DefaultBackendConfig(zap.NewNop())
		c.Path, c.UnsafeNoFsync = pathOf(db), true // Restore copies it to the disk
		c.BatchLimit = batch                       // by default 10,000, which stay in memory until then
		data := backend.New(c)
		defer data.Close()
		tx := data.BatchTx()
		tx.LockOutsideApply()
		for _, b := range []backend.Bucket{schema.Key, schema.Meta, schema.Lease, schema.Members, schema.MembersRemoved} {
			tx.UnsafeCreateBucket(b)
		}
		tx.Unlock()
		leases := map[int64]bool{}
		revision, err := fill(func(kv *mvccpb.KeyValue, ttl int64) error {
			value, err := proto.Marshal(kv)
			if err != nil {
				return err
			}
			tx.LockOutsideApply()
			defer tx.Unlock()
			if kv.Lease != 0 && !leases[kv.Lease] {
				leases[kv.Lease] = true
				schema.MustUnsafePutLease(tx, &leasepb.Lease{ID: kv.Lease, TTL: ttl})
			}
			tx.UnsafePut(schema.Key, mvcc.RevToBytes(mvcc.Revision{Main: kv.ModRevision}, mvcc.NewRevBytes()), value)
			return nil
		})
		if err != nil {
			failed = err
			return nil
		}
		tx.LockOutsideApply()
		defer tx.Unlock()
		mvcc.UnsafeSetScheduledCompact(tx, revision)
		mvcc.UnsafeSetFinishedCompact(tx, revision)
		return nil
	})
	if failed != nil {
		return failed
	}
	return err
}

// batch is how many keys Each reads at once.
const batch = 500

// Each calls visit for each key in a copy of a database, in order, with the TTL of its lease in
// seconds.
func Each(ctx context.Context, db *os.File, visit Put) error { return each(ctx, pathOf(db), visit) }

// EachIn is Each with the data of a member that does not run.
func EachIn(ctx context.Context, dataDir string, visit Put) error {
	return each(ctx, file(dataDir), visit)
}

func each(ctx context.Context, db string, visit Put) error {
	var failed error
	err := guard(func() error {
		return change(db, func(_ backend.Backend, store mvcc.KV, leases lease.Lessor) error {
			for from := []byte{0}; ; {
				r, err := store.Range(ctx, from, []byte{}, mvcc.RangeOptions{Limit: batch})
				if err != nil {
					return err
				}
				for _, kv := range r.KVs {
					ttl := int64(0)
					if l := leases.Lookup(lease.LeaseID(kv.Lease)); l != nil {
						ttl = l.TTL()
					}
					if failed = visit(kv, ttl); failed != nil {
						return nil
					}
					from = append(kv.Key, 0)
				}
				if len(r.KVs) < batch {
					return nil
				}
			}
		})
	})
	if failed != nil {
		return failed
	}
	return err
}

// Sum identifies a list of keys with their values.
type Sum struct {
	Keys int
	hash hash.Hash
}

// Add adds a key. The order counts.
func (s *Sum) Add(kv *mvccpb.KeyValue) {
	if s.hash == nil {
		s.hash = sha256.New()
	}
	s.Keys++
	for _, part := range [][]byte{kv.Key, kv.Value} {
		s.hash.Write(binary.BigEndian.AppendUint64(nil, uint64(len(part))))
		s.hash.Write(part)
	}
}

// String returns the SHA-256 of the keys and values.
func (s *Sum) String() string {
	if s.hash == nil {
		return ""
	}
	return fmt.Sprintf("%x", s.hash.Sum(nil))
}
