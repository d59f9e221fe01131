package database

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
)

// TestFull: a cluster that a full database had stopped takes writes after a recovery.
func TestFull(t *testing.T) {
	const quota = 4 << 20
	old, dir := t.TempDir(), filepath.Join(t.TempDir(), "etcd")
	small := func(c *embed.Config) { c.QuotaBackendBytes = quota }
	user, stop := startEtcd(t, old, small)
	var err error
	for range 1000 { // versions of one key
		if _, err = user.Put(t.Context(), "a", strings.Repeat("x", 50_000)); err != nil {
			break
		}
	}
	if !errors.Is(err, rpctypes.ErrNoSpace) {
		t.Fatalf("the database is not full: %v", err)
	}
	stop()
	check(t, Rebuild(t.Context(), Dirs{Data: old}, "cp-1", "https://10.0.0.11:2380", Dirs{Data: dir}))
	user, stop = startEtcd(t, dir, small)
	defer stop()
	_, err = user.Put(t.Context(), "b", strings.Repeat("x", 1_000_000))
	check(t, err)
	if a, err := user.AlarmList(t.Context()); err != nil || len(a.Alarms) > 0 {
		t.Errorf("alarms %v, %v", a, err)
	}
	if r, err := user.Get(t.Context(), "a"); err != nil || r.Count != 1 || len(r.Kvs[0].Value) != 50_000 || r.Header.Revision < RevisionBump {
		t.Errorf("got %v, %v", r, err)
	}
}

// TestChange reads and deletes keys of a copy.
func TestChange(t *testing.T) {
	old := t.TempDir()
	user, stop := startEtcd(t, old)
	for _, key := range []string{"/a", "/a/1", "/a/2", "/b-1", "/b", "/c"} {
		for _, value := range []string{"old", "new"} {
			_, err := user.Put(t.Context(), key, value)
			check(t, err)
		}
	}
	_, err := user.Delete(t.Context(), "/a/2", clientv3.WithPrefix())
	check(t, err)
	stop()
	db, err := os.OpenFile(file(old), os.O_RDWR, 0)
	check(t, err)
	defer db.Close()
	for _, want := range [][]string{{"/a/1", "/b-1", "/c"}, {"/c"}} {
		got, err := Values(t.Context(), db, "/a/", "/b-", "/c", "/missing")
		if keys := slices.Sorted(maps.Keys(got)); err != nil || !slices.Equal(keys, want) || string(got["/c"]) != "new" {
			t.Errorf("got %q, %v, want %q", keys, err, want)
		}
		check(t, Delete(db, "/a/", "/b-", "/missing"))
	}
	if got, err := Values(t.Context(), db, "/a", "/b"); err != nil || len(got) != 2 {
		t.Errorf("got %v, %v", got, err)
	}
}
