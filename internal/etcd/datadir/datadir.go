// Package datadir is the port to etcd's data directories. etcd's libraries open these files themselves, so they
// cannot go through the port of the machine.
package datadir

import (
	"context"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/database"
)

// Port reads data directories and makes new ones. New data always belongs to the only member of a new cluster.
type Port interface {
	// Members lists the members that the data names. It fails while etcd uses the data.
	Members(dataDir string) ([]etcd.Member, error)
	// Rebuild makes new data from a member's data, which it does not change.
	Rebuild(ctx context.Context, from database.Dirs, name, peerURL string, to database.Dirs) error
	// Restore makes new data from a snapshot.
	Restore(from Snapshot, name, peerURL string, to database.Dirs) error
	// Source returns what makes new data from a running datastore.
	Source(Datastore) Datastore
}

// Snapshot is an open snapshot.
type Snapshot interface {
	Restore(name, peerURL string, to database.Dirs) error
}

// Datastore is the source of a migration to etcd.
type Datastore interface {
	Size(context.Context) (int64, error)
	Make(ctx context.Context, name, peerURL, dataDir string) (keys int, err error)
}

// OrLocal returns p, or this machine's directories if p is nil.
func OrLocal(p Port) Port {
	if p == nil {
		return local{}
	}
	return p
}

type local struct{}

func (local) Members(dataDir string) ([]etcd.Member, error) { return database.Members(dataDir) }

func (local) Rebuild(ctx context.Context, from database.Dirs, name, peerURL string, to database.Dirs) error {
	return database.Rebuild(ctx, from, name, peerURL, to)
}

func (local) Restore(from Snapshot, name, peerURL string, to database.Dirs) error {
	return from.Restore(name, peerURL, to)
}

func (local) Source(d Datastore) Datastore { return d }
