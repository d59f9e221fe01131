package database

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/pkg/v3/traceutil"
	"go.etcd.io/etcd/server/v3/lease"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"
)

// change opens a database that no etcd uses for do, and stores the changes.
func change(db string, do func(backend.Backend, mvcc.KV, lease.Lessor) error) error {
	log := zap.NewNop()
	data := backend.NewDefaultBackend(log, db)
	defer data.Close()
	leases := lease.NewLessor(log, data, nil, lease.LessorConfig{})
	defer leases.Stop()
	store := mvcc.NewStore(log, data, leases, mvcc.StoreConfig{})
	defer store.Close()
	defer store.Commit()
	return do(data, store, leases)
}

// selects reports whether a key is one of keys, or begins with one that ends with "/" or "-".
func selects(keys []string, key []byte) bool {
	return slices.ContainsFunc(keys, func(k string) bool {
		if len(key) < len(k) || string(key[:len(k)]) != k {
			return false
		}
		return len(key) == len(k) || strings.HasSuffix(k, "/") || strings.HasSuffix(k, "-")
	})
}

// latest returns the values of keys, which are valid in the transaction, and the last revision.
func latest(tx *bbolt.Tx, keys []string) (values map[string][]byte, revision int64, err error) {
	values = map[string][]byte{}
	err = scan(tx, func(r record) error {
		switch revision = r.revision; {
		case !selects(keys, r.key):
		case r.deleted:
			delete(values, string(r.key))
		default:
			values[string(r.key)] = r.value
		}
		return nil
	})
	return values, revision, err
}

// Values returns the latest values of the keys in a copy of a database. A key that ends with
// "/" or "-" stands for all that begin with it.
func Values(ctx context.Context, db *os.File, keys ...string) (map[string][]byte, error) {
	values := map[string][]byte{}
	err := view(pathOf(db), func(tx *bbolt.Tx) error {
		found, _, err := latest(tx, keys)
		for key, value := range found {
			values[key] = bytes.Clone(value)
		}
		return err
	})
	return values, cmp.Or(context.Cause(ctx), err)
}

// Delete deletes keys, as Values has them, from a copy of a database.
func Delete(db *os.File, keys ...string) error {
	return update(db, func(tx *bbolt.Tx) error {
		found, revision, err := latest(tx, keys)
		if err != nil {
			return err
		}
		for key := range found {
			revision++
			// A tombstone, as in etcd v3.7, server/storage/mvcc/revision.go.
			at := append(mvcc.RevToBytes(mvcc.Revision{Main: revision}, mvcc.NewRevBytes()), 't')
			data, err := proto.Marshal(&mvccpb.KeyValue{Key: []byte(key)})
			if err == nil {
				err = tx.Bucket(schema.Key.Name()).Put(at, data)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// DisableAuth lets any client read a copy of a database, once it is restored.
func DisableAuth(db *os.File) error {
	enabled := false
	err := view(pathOf(db), func(tx *bbolt.Tx) error {
		b := tx.Bucket(schema.Auth.Name())
		enabled = b != nil && b.Get(schema.AuthEnabledKeyName) != nil
		return nil
	})
	if err != nil || !enabled {
		return err
	}
	return update(db, func(tx *bbolt.Tx) error { return tx.Bucket(schema.Auth.Name()).Delete(schema.AuthEnabledKeyName) })
}

// HasAlarms reports whether Restore will defragment a copy of a database, and so needs space for
// another one.
func HasAlarms(db *os.File) (has bool) {
	_ = view(pathOf(db), func(tx *bbolt.Tx) error { // Restore reports damage
		b := tx.Bucket(schema.Alarm.Name())
		has = b != nil && b.Stats().KeyN > 0
		return nil
	})
	return has
}

// endAlarms removes the alarms of the old members. If there are any, the database may be
// full, so it also removes the history, which Restore has marked as compacted, and shrinks
// the file.
func endAlarms(db string) error {
	data := backend.NewDefaultBackend(zap.NewNop(), db)
	alarms := schema.NewAlarmBackend(zap.NewNop(), data)
	alarms.CreateAlarmBucket()
	list, err := alarms.GetAllAlarms()
	for _, a := range list {
		alarms.MustDeleteAlarm(a)
	}
	if err := errors.Join(err, data.Close()); err != nil || len(list) == 0 {
		return err
	}
	return change(db, func(data backend.Backend, store mvcc.KV, _ lease.Lessor) error {
		// The compaction has begun: this returns an error, and a channel that ends with it.
		done, _ := store.Compact(traceutil.TODO(), store.Rev())
		<-done
		return data.Defrag()
	})
}
