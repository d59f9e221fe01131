// Package migration copies datastores of Kubernetes: a database that an API server uses through
// kine becomes a database of etcd, and a snapshot is loaded into any datastore. It also moves a
// control plane from its database to an etcd member.
package migration

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strconv"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/capacity"
	"github.com/hactl/hactl/internal/etcd/database"
)

const (
	// registry begins the keys of an API server.
	registry = "/registry/"
	// health is a key that kine makes for itself (kine v0.17.5, pkg/server/types.go).
	health = registry + "health"
)

// Store is a datastore of Kubernetes behind the API of etcd: an etcd, or a database with kine in
// front of it.
type Store struct{ *etcd.Client }

// isKine reports whether a report of health is that of a kine, which has neither a member ID nor
// a leader.
func isKine(r etcd.Report) bool {
	return r.ClusterID == 0 && len(r.Members) == 1 && r.Members[0].ID == 0 && r.Members[0].Name == "kine"
}

// uid finds the UID of an object in its encoding.
var uid = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}`)

// Health is that of an etcd. With kine, the ID of the cluster comes from the UID of its
// Namespace kube-system.
func (s Store) Health(ctx context.Context) (etcd.Report, error) {
	r, err := s.Client.Health(ctx)
	if err != nil || !isKine(r) {
		return r, err
	}
	answer, err := s.Keys().Get(ctx, registry+"namespaces/kube-system")
	if err != nil {
		return r, fmt.Errorf("read the datastore: %w", err)
	}
	for _, kv := range answer.Kvs {
		id := strings.ReplaceAll(string(uid.Find(kv.Value)), "-", "")
		if len(id) >= 16 {
			r.ClusterID, err = strconv.ParseUint(id[:16], 16, 64)
		}
	}
	return r, err
}

// Size returns how many bytes the datastore uses, with its history.
func (s Store) Size(ctx context.Context) (int64, error) {
	r, err := s.Client.Health(ctx)
	size := int64(0)
	for _, m := range r.Members {
		size, err = max(size, m.Size), errors.Join(err, m.Err)
	}
	return size, err
}

// Stored estimates how many bytes the current objects take in a database of etcd.
func (s Store) Stored(ctx context.Context) (sum int64, err error) {
	err = s.Scan(ctx, registry, func(key string, value []byte) { sum += capacity.Stored(len(key) + len(value)) })
	return sum, err
}

// Snapshot is that of an etcd. With kine, which has none, it writes a database of etcd with the
// same keys, revisions and leases.
func (s Store) Snapshot(ctx context.Context, clientURL string, w io.Writer) error {
	r, err := s.Client.Health(ctx)
	if err != nil {
		return err
	}
	if !isKine(r) {
		return s.Client.Snapshot(ctx, clientURL, w)
	}
	db, err := database.NewScratch()
	if err != nil {
		return err
	}
	defer db.Close()
	if _, err := s.Copy(ctx, db); err != nil {
		return err
	}
	if _, err := db.Seek(0, io.SeekStart); err != nil {
		return err
	}
	sum := sha256.New()
	if _, err := io.Copy(io.MultiWriter(w, sum), db); err != nil {
		return fmt.Errorf("copy the datastore: %w", err)
	}
	_, err = w.Write(sum.Sum(nil)) // as etcd ends it, see etcd.SnapshotSum
	return err
}

// Copy writes all keys, as they are at one revision, into an empty file, as a database of etcd.
func (s Store) Copy(ctx context.Context, db *os.File) (sum database.Sum, err error) {
	r, err := s.Client.Health(ctx)
	if err != nil {
		return sum, err
	}
	ttl := func(lease int64) (int64, error) { return lease, nil } // the ID of a lease of kine is its TTL
	if !isKine(r) {
		ttl = func(lease int64) (int64, error) {
			l, err := s.Keys().TimeToLive(ctx, clientv3.LeaseID(lease))
			if err != nil {
				return 0, fmt.Errorf("read a lease: %w", err)
			}
			return l.TTL, nil
		}
	}
	return sum, database.Build(db, func(put database.Put) (int64, error) {
		return s.each(ctx, registry, func(kv *mvccpb.KeyValue) error {
			left, err := int64(0), error(nil)
			if kv.Lease != 0 {
				if left, err = ttl(kv.Lease); err != nil {
					return err
				}
			}
			sum.Add(kv)
			return put(kv, left)
		})
	})
}

// Scan calls visit for all keys with a prefix, which ends in a slash, at the latest revision.
func (s Store) Scan(ctx context.Context, prefix string, visit func(key string, value []byte)) error {
	_, err := s.each(ctx, prefix, func(kv *mvccpb.KeyValue) error {
		visit(string(kv.Key), kv.Value)
		return nil
	})
	return err
}

// each calls visit for all keys with a prefix, in order, as they are at one revision, which
// it returns.
func (s Store) each(ctx context.Context, prefix string, visit func(*mvccpb.KeyValue) error) (revision int64, err error) {
	read := func(kvs []*mvccpb.KeyValue) error {
		for _, kv := range kvs {
			if string(kv.Key) == health {
				continue
			}
			kv.Version = max(kv.Version, 1)
			if err := visit(kv); err != nil {
				return err
			}
		}
		return nil
	}
	ctx, cancel := context.WithCancel(ctx) // visit can end the stream early
	defer cancel()
	stream, err := s.Keys().GetStream(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return 0, fmt.Errorf("read the datastore: %w", err)
	}
	for r := range stream {
		switch err := r.Err(); {
		case status.Code(err) == codes.Unimplemented: // before etcd 3.7
			return s.pages(ctx, prefix, read)
		case ctx.Err() != nil:
			return 0, context.Cause(ctx)
		case err != nil:
			return 0, fmt.Errorf("read the datastore: %w", err)
		}
		if err := read(r.RangeResponse.Kvs); err != nil {
			return 0, err
		}
		if r.RangeResponse.Header != nil {
			revision = r.RangeResponse.Header.Revision
		}
	}
	return revision, nil
}

// page is how many keys an answer has: each object can have more than a megabyte.
const page = 10

// pages reads all keys at one revision.
func (s Store) pages(ctx context.Context, prefix string, read func([]*mvccpb.KeyValue) error) (revision int64, err error) {
	for from, more := prefix, true; more; {
		r, err := s.Keys().Get(ctx, from, clientv3.WithRange(clientv3.GetPrefixRangeEnd(prefix)), clientv3.WithLimit(page), clientv3.WithRev(revision))
		if err != nil {
			return 0, fmt.Errorf("read the datastore: %w", err)
		}
		if err := read(r.Kvs); err != nil {
			return 0, err
		}
		if revision == 0 {
			revision = r.Header.Revision
		}
		if more = r.More && len(r.Kvs) > 0; more {
			from = string(r.Kvs[len(r.Kvs)-1].Key) + "\x00"
		}
	}
	return revision, nil
}

// Make writes the datastore into a directory, as the data of the only member of a new cluster of
// etcd, and verifies it. All revisions are higher than before, but those of unchanged objects stay:
// clients with a copy of them notice no change.
func (s Store) Make(ctx context.Context, name, peerURL, dataDir string) (keys int, err error) {
	db, err := database.NewScratch()
	if err != nil {
		return 0, err
	}
	defer db.Close()
	sum, err := s.Copy(ctx, db)
	if err != nil {
		return 0, err
	}
	if err := database.Restore(db, name, peerURL, database.Dirs{Data: dataDir}); err != nil {
		return 0, err
	}
	var copied database.Sum
	err = database.EachIn(ctx, dataDir, func(kv *mvccpb.KeyValue, _ int64) error {
		copied.Add(kv)
		return nil
	})
	if err == nil && (copied.String() != sum.String() || sum.Keys == 0) {
		err = fmt.Errorf("the copy has %d keys with the SHA-256 %s, and the datastore %d keys with %s", copied.Keys, copied.String(), sum.Keys, sum.String())
	}
	return sum.Keys, err
}
