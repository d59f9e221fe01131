package database

import (
	"cmp"
	"context"
	"io"
	"os"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/version"
	"go.etcd.io/etcd/server/v3/storage/schema"

	"github.com/hactl/hactl/etcd"
)

// Stopped is a member that does not run, as the source of a snapshot. Nothing changes its data.
type Stopped struct {
	Dirs  Dirs
	Owner etcd.Owner
	Name  string
}

// Health describes the member as the only one of its cluster. It fails while etcd uses the data.
func (s Stopped) Health(context.Context) (etcd.Report, error) {
	m := etcd.MemberHealth{Member: etcd.Member{ID: s.Owner.Member, Name: s.Name, ClientURLs: []string{s.Dirs.Data}}}
	err := view(file(s.Dirs.Data), func(tx *bbolt.Tx) error {
		m.Size = tx.Size()
		if b := tx.Bucket(schema.Cluster.Name()); b != nil {
			m.Version = string(b.Get(schema.ClusterClusterVersionKeyName))
		}
		return nil
	})
	m.Version = cmp.Or(m.Version, version.Version) // data that no etcd has run with yet
	return etcd.Report{ClusterID: s.Owner.Cluster, Members: []etcd.MemberHealth{m}}, err
}

// Snapshot writes a database with everything that the member has stored, also what only its log has.
func (s Stopped) Snapshot(ctx context.Context, _ string, w io.Writer) error {
	db, err := NewScratch()
	if err != nil {
		return err
	}
	defer db.Close()
	in, err := os.Open(file(s.Dirs.Data))
	if err != nil {
		return err
	}
	defer in.Close()
	if err := copyWithLog(ctx, db, in, s.Dirs); err != nil {
		return err
	}
	if _, err := db.Seek(0, io.SeekStart); err != nil {
		return err
	}
	_, err = io.Copy(w, db)
	return err
}
