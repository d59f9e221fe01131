package migration

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/capacity"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// Load is the task of `datastore load`.
type Load struct {
	// Each calls visit for each key of the snapshot.
	Each func(ctx context.Context, visit database.Put) error
	// To is the datastore that gets the keys.
	To Store
	// Host is this machine if the datastore may be on its disk, else nil.
	Host host.Host

	// Loaded is how many keys this run has written, Present how many an interrupted run has.
	Loaded, Present int

	present map[string]bool
}

// LoadPhases lists the phases of `datastore load`.
func LoadPhases() []workflow.Phase[Load] {
	return []workflow.Phase[Load]{
		{Name: "check", Title: "check that the datastore is empty", Apply: checkEmpty},
		{Name: "space", Title: "check that the keys fit into the datastore", Apply: checkRoom},
		{Name: "load", Title: "write the keys of the snapshot, and verify them", Apply: load},
	}
}

// content returns the keys of the snapshot that belong to an API server, without those that a
// lease will end.
func (t *Load) content(ctx context.Context) (map[string][sha256.Size]byte, error) {
	keys := map[string][sha256.Size]byte{}
	return keys, t.Each(ctx, func(kv *mvccpb.KeyValue, _ int64) error {
		if strings.HasPrefix(string(kv.Key), registry) && kv.Lease == 0 {
			keys[string(kv.Key)] = sha256.Sum256(kv.Value)
		}
		return nil
	})
}

// checkEmpty accepts a datastore that is empty or has what an interrupted run of the same command
// has written.
func checkEmpty(ctx context.Context, t *Load) error {
	keys, err := t.content(ctx)
	if err != nil {
		return err
	}
	t.present = map[string]bool{}
	_, err = t.To.each(ctx, registry, func(kv *mvccpb.KeyValue) error {
		key := string(kv.Key)
		if want, ok := keys[key]; kv.Lease == 0 && (!ok || want != sha256.Sum256(kv.Value)) {
			return faults.CodeUnsafe.Fault("the datastore has the data of a cluster", fmt.Errorf("for example the key %q, which the snapshot does not have with this value", textfile.Foreign(key)),
				"use an empty datastore", "see whose data it has before you delete anything")
		}
		t.present[key] = true
		return nil
	})
	t.Present = len(t.present)
	return err
}

// checkRoom refuses keys that would fill etcd or this machine's disk.
func checkRoom(ctx context.Context, t *Load) error {
	var need int64
	err := t.Each(ctx, func(kv *mvccpb.KeyValue, _ int64) error {
		if key := string(kv.Key); strings.HasPrefix(key, registry) && !t.present[key] {
			need += capacity.Stored(len(key) + len(kv.Value))
		}
		return nil
	})
	if err != nil {
		return err
	}
	r, err := etcd.AwaitHealth(ctx, t.To.Client)
	if err != nil {
		return fmt.Errorf("read the size of the datastore: %w", err)
	}
	if err := capacity.CheckAlarm(r); err != nil {
		return err
	}
	if room := capacity.Room(r); need > room {
		return capacity.Short("load the snapshot", room, need)
	}
	if t.Host == nil {
		return nil
	}
	return capacity.CheckDisk(ctx, t.Host, "the keys of the snapshot", need)
}

const (
	// writers is how many keys are written at once: kine takes one in a transaction.
	writers = 32
	// rounds is how often keys are written, each time by a fourth of the writers. A kine confirms a
	// new key even if its database was too busy to store it (kine v0.17.5, pkg/logstructured,
	// Create).
	rounds = 5
)

func load(ctx context.Context, t *Load) error {
	keys, err := t.content(ctx)
	if err != nil {
		return err
	}
	for round := range rounds {
		if err := t.write(ctx, max(1, writers>>(2*round))); errors.Is(err, rpctypes.ErrNoSpace) {
			return capacity.Full()
		} else if err != nil {
			return err
		}
		missing := maps.Clone(keys)
		t.present = map[string]bool{}
		_, err := t.To.each(ctx, registry, func(kv *mvccpb.KeyValue) error {
			key := string(kv.Key)
			if t.present[key] = true; keys[key] == sha256.Sum256(kv.Value) {
				delete(missing, key)
			}
			return nil
		})
		if err != nil || len(missing) == 0 {
			t.Loaded = len(t.present) - t.Present
			return err
		}
		workflow.Report(ctx, fmt.Sprintf("the datastore has not stored %d keys: writing them again", len(missing)))
	}
	return faults.CodeFailed.Fault("the datastore does not have what was written", nil,
		"check that nothing else uses the datastore, and run the same command again")
}

// write creates the keys that the datastore does not have.
func (t *Load) write(ctx context.Context, writers int) error {
	leases := map[int64]clientv3.LeaseID{0: clientv3.NoLease}
	running, ctx := errgroup.WithContext(ctx)
	running.SetLimit(writers)
	failed := t.Each(ctx, func(kv *mvccpb.KeyValue, ttl int64) error {
		key, value := string(kv.Key), string(kv.Value)
		if !strings.HasPrefix(key, registry) || t.present[key] {
			return ctx.Err()
		}
		lease, ok := leases[kv.Lease]
		if !ok {
			granted, err := t.To.Keys().Grant(ctx, max(ttl, 1))
			if err != nil {
				return fmt.Errorf("grant a lease: %w", err)
			}
			lease, leases[kv.Lease] = granted.ID, granted.ID
		}
		running.Go(func() error {
			// Only in this form does a kine create a key (kine v0.17.5, pkg/server/create.go).
			r, err := t.To.Keys().Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", 0)).Then(clientv3.OpPut(key, value, clientv3.WithLease(lease))).Commit()
			if err == nil && !r.Succeeded {
				err = errors.New("it exists: something else writes to the datastore")
			}
			if err != nil {
				return fmt.Errorf("write %q: %w", textfile.Foreign(key), err)
			}
			return nil
		})
		return ctx.Err()
	})
	if err := running.Wait(); err != nil {
		return err
	}
	return failed
}
