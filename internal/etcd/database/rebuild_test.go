package database

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/zap"
	"google.golang.org/protobuf/proto"

	"github.com/hactl/hactl/etcd/peer"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var members atomic.Int32

// startEtcd runs a real member on a loopback address, and returns a client and what stops
// both.
func startEtcd(t *testing.T, dir string, adjust ...func(*embed.Config)) (*clientv3.Client, func()) {
	t.Helper()
	address := fmt.Sprintf("127.%d.%d.2", 16+os.Getpid()%200, members.Add(1))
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
	for _, f := range adjust {
		f(c)
	}
	e, err := embed.StartEtcd(c)
	check(t, err)
	end := sync.OnceFunc(e.Close)
	t.Cleanup(end)
	select {
	case <-e.Server.ReadyNotify():
	case <-time.After(20 * time.Second):
		t.Fatal("etcd does not get ready")
	}
	user, err := clientv3.New(clientv3.Config{Endpoints: []string{c.AdvertiseClientUrls[0].String()}})
	check(t, err)
	return user, func() {
		check(t, user.Close())
		end()
	}
}

// appendEntry adds an entry that the member does not know to be committed, and returns where.
func appendEntry(t *testing.T, dir string, r *pb.InternalRaftRequest) peer.Position {
	t.Helper()
	w, err := wal.Open(zap.NewNop(), filepath.Join(dir, "member", "wal"), &walpb.Snapshot{})
	check(t, err)
	defer w.Close()
	_, state, entries, err := w.ReadAll()
	check(t, err)
	last := entries[len(entries)-1]
	data, err := proto.Marshal(r)
	check(t, err)
	check(t, w.Save(state, []*raftpb.Entry{{Type: raftpb.EntryNormal.Enum(), Term: new(last.GetTerm()), Index: new(last.GetIndex() + 1), Data: data}}))
	return peer.Position{Term: last.GetTerm(), Index: last.GetIndex() + 1}
}

// TestRebuild: a new cluster has everything that was in the log of the old one, as if etcd
// had been killed before it wrote its database.
func TestRebuild(t *testing.T) {
	old, dir := t.TempDir(), filepath.Join(t.TempDir(), "etcd")
	user, stop := startEtcd(t, old)
	ctx := t.Context()
	put, err := user.Put(ctx, "chain", "0")
	check(t, err)
	_, err = user.Put(ctx, "deleted", "x")
	check(t, err)
	time.Sleep(300 * time.Millisecond) // until it is written
	early, err := os.ReadFile(file(old))
	check(t, err)

	revision := put.Header.Revision
	for i := range 5 { // as an API server updates an object
		r, err := user.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision("chain"), "=", revision)).Then(clientv3.OpPut("chain", fmt.Sprint(i+1))).Commit()
		check(t, err)
		revision = r.Header.Revision
	}
	lease, err := user.Grant(ctx, 1000)
	check(t, err)
	_, err = user.Put(ctx, "leased", "x", clientv3.WithLease(lease.ID))
	check(t, err)
	_, err = user.Delete(ctx, "deleted")
	check(t, err)
	stop()
	want := appendEntry(t, old, &pb.InternalRaftRequest{ID: 1, Put: &pb.PutRequest{Key: []byte("last"), Value: []byte("x")}})
	if end, err := LogEnd(Dirs{Data: old}); err != nil || end != want {
		t.Errorf("the log ends at %+v, %v, want %+v", end, err, want)
	}
	check(t, os.WriteFile(file(old), early, 0o600))

	list, err := Members(old)
	if err != nil || len(list) != 1 || list[0].Name != "cp-1" || len(list[0].ClientURLs) != 1 {
		t.Errorf("members %+v, %v", list, err)
	}
	check(t, Rebuild(ctx, Dirs{Data: old}, "cp-1", "https://10.0.0.11:2380", Dirs{Data: dir}))
	if now, err := os.ReadFile(file(old)); err != nil || string(now) != string(early) {
		t.Errorf("the old data was changed, %v", err)
	}
	user, stop = startEtcd(t, dir)
	defer stop()
	r, err := user.Get(ctx, "", clientv3.WithPrefix())
	check(t, err)
	got := map[string]string{}
	for _, kv := range r.Kvs {
		got[string(kv.Key)] = string(kv.Value)
	}
	if fmt.Sprint(got) != "map[chain:5 last:x leased:x]" {
		t.Errorf("got %v", got)
	}
	if left, err := user.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys()); err != nil || left.TTL < 100 || len(left.Keys) != 1 {
		t.Errorf("lease %+v, %v", left, err)
	}
	if r.Header.Revision < RevisionBump {
		t.Errorf("revision %d", r.Header.Revision)
	}
}

// TestRebuildDamaged: damaged data is an error, and leaves nothing.
func TestRebuildDamaged(t *testing.T) {
	old, dir := t.TempDir(), filepath.Join(t.TempDir(), "etcd")
	_, stop := startEtcd(t, old)
	stop()
	data, err := os.ReadFile(file(old))
	check(t, err)
	for i := range 8 << 10 { // both copies of its head
		data[i] ^= 0xff
	}
	check(t, os.WriteFile(file(old), data, 0o600))
	if err := Rebuild(t.Context(), Dirs{Data: old}, "cp-1", "https://10.0.0.11:2380", Dirs{Data: dir}); err == nil {
		t.Error("no error")
	}
	if _, err := Members(old); err == nil {
		t.Error("members of a damaged database")
	}
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		t.Errorf("left %v", left)
	}
}

// TestRestoreAgain: clients know the revisions of a restored cluster. Another restore of the same copy
// must not give them to other changes, which these clients would then miss.
func TestRestoreAgain(t *testing.T) {
	old := t.TempDir()
	user, stop := startEtcd(t, old)
	_, err := user.Put(t.Context(), "a", "1")
	check(t, err)
	stop()
	known := int64(0)
	for range 3 {
		dir := filepath.Join(t.TempDir(), "etcd")
		check(t, Rebuild(t.Context(), Dirs{Data: old}, "cp-1", "https://10.0.0.11:2380", Dirs{Data: dir}))
		user, stop := startEtcd(t, dir)
		for range 10 {
			r, err := user.Put(t.Context(), "b", "2")
			check(t, err)
			if r.Header.Revision <= known {
				t.Fatalf("a new change has revision %d, and clients know %d", r.Header.Revision, known)
			}
			known = max(known, r.Header.Revision)
		}
		stop()
	}
}
