package snapshot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"

	etcdversion "go.etcd.io/etcd/api/v3/version"
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/port/host"
)

// Restore writes the database into directories, as database.Restore does.
func (c *Content) Restore(name, peerURL string, to database.Dirs) error {
	if list, err := os.ReadDir(to.Data); len(list) > 0 || err != nil && !errors.Is(err, os.ErrNotExist) {
		return faults.CodeUnsafe.Fault(to.Data+" is not an empty directory", err).With(
			faults.Here.Run("keep the data, and begin with nothing", etcd.SetAside(to.Data)))
	}
	return database.Restore(c.db, name, peerURL, to)
}

// Members lists the members that the saved cluster had.
func (c *Content) Members() ([]etcd.Member, error) { return database.MembersOf(c.db) }

// Each calls visit for each key of the database, as database.Each does.
func (c *Content) Each(ctx context.Context, visit database.Put) error {
	return database.Each(ctx, c.db, visit)
}

// CheckSpace returns a fault if there is no space for the data of an etcd in dataDir.
func (c *Content) CheckSpace(ctx context.Context, h host.Host, dataDir string) error {
	return checkSpace(ctx, h, dataDir, c.restoredSize())
}

// CheckSpaceAfterSave is CheckSpace for a machine that first saves the data which it has in dataDir among the stored snapshots.
func (c *Content) CheckSpaceAfterSave(ctx context.Context, h host.Host, dataDir string) error {
	present, _ := h.Stat(ctx, path.Join(dataDir, "member", "snap", "db")) // without data, nothing is saved
	return disk.CheckSpace(ctx, h, "a snapshot", 0,
		disk.Need{Dir: Dir, Bytes: present.Size}, disk.Need{Dir: dataDir, Bytes: withMargin(c.restoredSize())})
}

// restoredSize returns the most space that Restore takes.
func (c *Content) restoredSize() int64 {
	if database.HasAlarms(c.db) {
		return 2*c.Size + disk.EtcdLog
	}
	return c.Size + disk.EtcdLog
}

// CheckVersion returns a fault if the database is of a later minor version of etcd than
// installed ("3.7.0-0"), or than hactl knows.
func (c *Content) CheckVersion(installed string) error {
	saved, err := version.ParseGeneric(c.EtcdVersion)
	for _, v := range []string{etcdversion.Version, installed} {
		own, ownErr := version.ParseGeneric(v)
		if err == nil && (ownErr != nil || !own.LessThan(version.MajorMinor(saved.Major(), saved.Minor()))) {
			continue
		}
		return faults.CodeUnsafe.Fault(fmt.Sprintf("the snapshot is of etcd %s, and this machine would run %s", c.EtcdVersion, v), nil,
			"use the hactl that saved it, or a later one", "or use an earlier snapshot: hactl etcd snapshot list")
	}
	return nil
}
