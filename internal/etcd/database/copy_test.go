package database

import (
	"errors"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// valueInCopy tries again while the member writes.
func valueInCopy(t *testing.T, dir, key string) string {
	t.Helper()
	for {
		db, err := NewScratch()
		check(t, err)
		t.Cleanup(func() { _ = db.Close() })
		if err = Copy(t.Context(), Dirs{Data: dir}, db); errors.Is(err, ErrChanging) {
			continue
		}
		check(t, err)
		values, err := Values(t.Context(), db, key)
		check(t, err)
		return string(values[key])
	}
}

func TestCopy(t *testing.T) {
	dir := t.TempDir()
	user, stop := startEtcd(t, dir)
	_, err := user.Put(t.Context(), "pod", "here")
	check(t, err)
	if got := valueInCopy(t, dir, "pod"); got != "here" {
		t.Errorf("while the member locks its database, a copy has %q", got)
	}
	stop()
	appendEntry(t, dir, &pb.InternalRaftRequest{ID: 1, Put: &pb.PutRequest{Key: []byte("pod"), Value: []byte("there")}})
	if got := valueInCopy(t, dir, "pod"); got != "there" {
		t.Errorf("with an entry that is not applied, a copy has %q", got)
	}
}
