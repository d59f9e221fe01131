package database

import (
	"context"
	"fmt"
	"io"
	"math"
	"os"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/txn"
	"go.etcd.io/etcd/server/v3/lease"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/etcd/peer"
)

// Rebuild is Restore with the data of a member that does not run, which it does not change.
// The new cluster has everything that the member has stored.
func Rebuild(ctx context.Context, from Dirs, name, peerURL string, to Dirs) error {
	db, err := NewScratch()
	if err != nil {
		return err
	}
	defer db.Close()
	in, err := os.Open(file(from.Data))
	if err != nil {
		return err
	}
	defer in.Close()
	info, err := in.Stat()
	if err != nil {
		return err
	}
	defer showGrowth(ctx, "copied", pathOf(db), info.Size())()
	defer ShowRestore(ctx, to, info.Size())()
	if err := copyWithLog(ctx, db, in, from); err != nil {
		return err
	}
	if _, _, err := Inspect(db); err != nil {
		return err
	}
	return Restore(db, name, peerURL, to)
}

// copyWithLog copies the database of a member into an empty file, and adds what only its log has.
func copyWithLog(ctx context.Context, to, db *os.File, from Dirs) error {
	if _, err := io.Copy(to, db); err != nil {
		return fmt.Errorf("copy the database of etcd: %w", err)
	}
	return guard(func() error { return replay(ctx, from.log(), pathOf(to)) })
}

// replay applies the entries of a log that a database lacks: etcd writes its database only
// every 100 ms. It includes entries that the member does not know to be committed. The
// others may have confirmed them to clients before they were lost, so a member that becomes
// the leader commits them, too.
func replay(ctx context.Context, logDir, db string) error {
	log := zap.NewNop()
	data := backend.NewDefaultBackend(log, db)
	applied, _ := schema.ReadConsistentIndex(data.ReadTx())
	if err := data.Close(); err != nil {
		return err
	}
	entries, err := entriesAfter(log, logDir, applied)
	if err != nil || len(entries) == 0 {
		return err
	}
	return change(db, func(_ backend.Backend, store mvcc.KV, leases lease.Lessor) error {
		for _, e := range entries {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			var r pb.InternalRaftRequest
			if e.GetType() == raftpb.EntryNormal && proto.Unmarshal(e.Data, &r) == nil {
				apply(ctx, log, store, leases, &r)
			}
		}
		return nil
	})
}

// apply makes the change of a request. A request that fails has changed nothing in the old
// cluster either. Everything else that a log has is about the old cluster.
func apply(ctx context.Context, log *zap.Logger, store mvcc.KV, leases lease.Lessor, r *pb.InternalRaftRequest) {
	switch {
	case len(r.Put.GetKey()) > 0: // a request of the old v2 API can decode as an empty one
		_, _, _ = txn.Put(ctx, log, leases, store, r.Put)
	case r.DeleteRange != nil:
		_, _, _ = txn.DeleteRange(ctx, log, store, r.DeleteRange)
	case r.Txn != nil:
		_, _, _ = txn.Txn(ctx, log, r.Txn, false, store, leases, true)
	case r.LeaseGrant != nil:
		_, _ = leases.Grant(lease.LeaseID(r.LeaseGrant.ID), r.LeaseGrant.TTL)
	case r.LeaseRevoke != nil:
		_ = leases.Revoke(lease.LeaseID(r.LeaseRevoke.ID))
	}
}

// LogEnd returns the last entry in the log of this machine's member, committed or not. The
// member may run.
func LogEnd(from Dirs) (end peer.Position, err error) {
	err = guard(func() error {
		begin, entries, err := read(zap.NewNop(), from.log(), math.MaxUint64)
		end = peer.Position{Term: begin.GetTerm(), Index: begin.GetIndex()}
		if len(entries) > 0 {
			last := entries[len(entries)-1]
			end = peer.Position{Term: last.GetTerm(), Index: last.GetIndex()}
		}
		return err
	})
	return end, err
}

// read returns the entries of a log after the latest snapshot up to an index, and where that is.
func read(log *zap.Logger, dir string, index uint64) (begin *walpb.Snapshot, entries []*raftpb.Entry, err error) {
	begin = &walpb.Snapshot{}
	marks, err := wal.ValidSnapshotEntries(log, dir)
	if err != nil {
		return begin, nil, err
	}
	for _, m := range marks {
		if m.GetIndex() <= index && m.GetIndex() >= begin.GetIndex() {
			begin = m
		}
	}
	w, err := wal.OpenForRead(log, dir, begin)
	if err != nil {
		return begin, nil, err
	}
	defer w.Close()
	_, _, entries, err = w.ReadAll()
	return begin, entries, err
}

// entriesAfter returns the entries of a log with a higher index.
func entriesAfter(log *zap.Logger, dir string, index uint64) ([]*raftpb.Entry, error) {
	_, entries, err := read(log, dir, index)
	if err != nil {
		return nil, err
	}
	for i, e := range entries {
		if e.GetIndex() > index {
			return entries[i:], nil
		}
	}
	return nil, nil
}
