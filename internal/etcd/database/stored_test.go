package database

import (
	"testing"

	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestChangesIncludeTheLogOfAMemberThatLocksItsDatabase(t *testing.T) {
	dir := t.TempDir()
	user, stop := startEtcd(t, dir)
	put, err := user.Put(t.Context(), "stored", "1")
	check(t, err)
	stop()
	appendEntry(t, dir, &pb.InternalRaftRequest{Put: &pb.PutRequest{Key: []byte("logged"), Value: []byte("2")}})
	locked, err := bbolt.Open(file(dir), 0o600, nil)
	check(t, err)
	defer locked.Close()

	var key string
	var revision int64
	check(t, Changes(t.Context(), Dirs{Data: dir}, func(c Change) {
		key = string(c.Key)
		revision = c.Revision
	}))
	if key != "logged" || revision != put.Header.Revision+1 {
		t.Errorf("the last change is of %q at revision %d, want that of the log at %d", key, revision, put.Header.Revision+1)
	}
}
