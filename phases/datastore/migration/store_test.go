package migration

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var members atomic.Int32

// startEtcd runs a real member with this data, and returns its client and what stops it.
func startEtcd(t *testing.T, dir string) (Store, func()) {
	t.Helper()
	address := fmt.Sprintf("127.%d.%d.4", 16+os.Getpid()%200, members.Add(1))
	at := func(port int) []url.URL {
		return []url.URL{{Scheme: "http", Host: fmt.Sprintf("%s:%d", address, port)}}
	}
	c := embed.NewConfig()
	c.Name, c.Dir = "cp-1", dir
	c.ListenPeerUrls, c.AdvertisePeerUrls = at(2380), at(2380)
	c.ListenClientUrls, c.AdvertiseClientUrls = at(2379), at(2379)
	c.InitialCluster = "cp-1=" + c.AdvertisePeerUrls[0].String()
	c.UnsafeNoFsync = true
	c.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop())
	e, err := embed.StartEtcd(c)
	check(t, err)
	end := sync.OnceFunc(e.Close)
	t.Cleanup(end)
	select {
	case <-e.Server.ReadyNotify():
	case <-time.After(20 * time.Second):
		t.Fatal("etcd does not get ready")
	}
	client, err := etcd.Dial(etcd.Config{Endpoints: []string{c.AdvertiseClientUrls[0].String()}})
	check(t, err)
	t.Cleanup(func() { client.Close() })
	return Store{client}, end
}

const many = 1300 // more than a page

// fill writes what an API server could have written, and returns the latest revision.
func fill(t *testing.T, s Store) int64 {
	t.Helper()
	lease, err := s.Keys().Grant(t.Context(), 3600)
	check(t, err)
	put := func(key, value string, options ...clientv3.OpOption) int64 {
		r, err := s.Keys().Put(t.Context(), key, value, options...)
		check(t, err)
		return r.Header.Revision
	}
	put(health, "true")
	put("/other", "not of an API server")
	for i := range many {
		put(fmt.Sprintf("%spods/%d", registry, i), strings.Repeat("x", i))
	}
	put(registry+"pods/7", "changed")
	put(registry+"secrets/large", strings.Repeat("x", 1_000_000))
	put(registry+"events/a", "event", clientv3.WithLease(lease.ID))
	put(registry+"secrets/old", "x")
	r, err := s.Keys().Delete(t.Context(), registry+"secrets/old")
	check(t, err)
	return r.Header.Revision
}

// contents are the keys of API servers, with their mod revisions if those are wanted.
func contents(t *testing.T, s Store, revisions bool) map[string]string {
	t.Helper()
	all := map[string]string{}
	_, err := s.each(t.Context(), registry, func(kv *mvccpb.KeyValue) error {
		all[string(kv.Key)] = string(kv.Value)
		if revisions {
			all[string(kv.Key)] += fmt.Sprint(" at ", kv.ModRevision)
		}
		return nil
	})
	check(t, err)
	return all
}

// TestMake: an etcd that starts from a copy has the same objects with the same resource versions.
// Watches that began before end, and later revisions are higher.
func TestMake(t *testing.T) {
	from, stop := startEtcd(t, t.TempDir())
	last, want := fill(t, from), contents(t, from, true)
	dir := filepath.Join(t.TempDir(), "etcd")
	keys, err := from.Make(t.Context(), "cp-1", "https://10.0.0.11:2380", dir)
	if err != nil || keys != many+2 {
		t.Fatalf("%d keys, %v, want %d", keys, err, many+2)
	}
	stop()
	to, _ := startEtcd(t, dir)
	if diff := cmp.Diff(want, contents(t, to, true)); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
	got, err := to.Keys().Get(t.Context(), "", clientv3.WithPrefix(), clientv3.WithKeysOnly())
	check(t, err)
	if len(got.Kvs) != keys || got.Header.Revision <= last {
		t.Errorf("%d keys at revision %d, want %d after revision %d", len(got.Kvs), got.Header.Revision, keys, last)
	}
	if w := <-to.Keys().Watch(t.Context(), registry, clientv3.WithPrefix(), clientv3.WithRev(last)); !errors.Is(w.Err(), rpctypes.ErrCompacted) {
		t.Errorf("a watch from revision %d: %v", last, w.Err())
	}
	event, err := to.Keys().Get(t.Context(), registry+"events/a")
	check(t, err)
	if l, err := to.Keys().TimeToLive(t.Context(), clientv3.LeaseID(event.Kvs[0].Lease)); err != nil || l.TTL < 3500 || l.TTL > 3600 {
		t.Errorf("the event has a lease of %+v, %v", l, err)
	}
}

// TestMakeEmpty: a datastore without keys never becomes an empty cluster.
func TestMakeEmpty(t *testing.T) {
	from, _ := startEtcd(t, t.TempDir())
	if _, err := from.Make(t.Context(), "cp-1", "https://10.0.0.11:2380", filepath.Join(t.TempDir(), "etcd")); err == nil {
		t.Error("no error")
	}
}

// TestLoad: an interrupted load is continued, and the data of a cluster is never mixed with that of
// another one.
func TestLoad(t *testing.T) {
	from, _ := startEtcd(t, t.TempDir())
	fill(t, from)
	db, err := database.NewScratch()
	check(t, err)
	defer db.Close()
	_, err = from.Copy(t.Context(), db)
	check(t, err)
	to, _ := startEtcd(t, t.TempDir())
	run := func(each func(context.Context, database.Put) error) (*Load, error) {
		task := &Load{Each: each, To: to}
		return task, workflow.Run(t.Context(), LoadPhases(), task, workflow.Options{})
	}
	errKilled := errors.New("killed")
	calls := 0
	_, err = run(func(ctx context.Context, visit database.Put) error {
		calls++
		return database.Each(ctx, db, func(kv *mvccpb.KeyValue, ttl int64) error {
			if calls == 4 && string(kv.Key) > registry+"pods/5" {
				return errKilled
			}
			return visit(kv, ttl)
		})
	})
	if !errors.Is(err, errKilled) {
		t.Fatalf("the first run: %v", err)
	}
	each := func(ctx context.Context, visit database.Put) error { return database.Each(ctx, db, visit) }
	task, err := run(each)
	if err != nil || task.Present < 100 || task.Present+task.Loaded != many+2 {
		t.Fatalf("%d keys were there and %d written, %v", task.Present, task.Loaded, err)
	}
	if diff := cmp.Diff(contents(t, from, false), contents(t, to, false)); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
	_, err = to.Keys().Put(t.Context(), registry+"pods/7", "of another cluster")
	check(t, err)
	var fault *faults.Fault
	if _, err = run(each); !errors.As(err, &fault) || fault.Code() != faults.CodeUnsafe {
		t.Errorf("a datastore with other data: %v", err)
	}
	if got := contents(t, to, false); len(slices.Collect(maps.Keys(got))) != many+2 || got[registry+"pods/7"] != "of another cluster" {
		t.Error("the datastore was changed")
	}
}
