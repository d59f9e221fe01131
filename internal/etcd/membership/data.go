package membership

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/port/host"
)

// Owner reads whose data this machine's data directory holds, nil if none.
// It refuses data whose owner cannot be determined.
func (m *Member) Owner(ctx context.Context) (*etcd.Owner, error) {
	o, file, err := ReadOwner(ctx, m.Files, m.LogDir)
	if errors.Is(err, etcd.ErrNoLog) {
		return nil, m.unreadableData(file, err)
	}
	return o, err
}

// ReadOwner reads whose data a directory of a write-ahead log holds, and from
// which file; nil and "" if there is none. Only a write-ahead log counts: etcd
// itself takes a directory without one as empty (etcd v3.7,
// etcdserver/bootstrap.go), and leaves one behind where a first start was
// refused. The error is etcd.ErrNoLog if the file does not name the owner.
func ReadOwner(ctx context.Context, files host.Files, dir string) (_ *etcd.Owner, file string, err error) {
	info, err := files.Stat(ctx, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, "", nil
	}
	if err != nil {
		return nil, "", fmt.Errorf("look for data of etcd: %w", err)
	}
	i := slices.IndexFunc(info.Names, func(name string) bool { return strings.HasSuffix(name, ".wal") })
	if i < 0 {
		return nil, "", nil
	}
	file = path.Join(dir, info.Names[i])
	head, err := files.ReadHead(ctx, file, etcd.OwnerHead)
	if err != nil {
		return nil, file, fmt.Errorf("look for data of etcd: %w", err)
	}
	o, err := etcd.ReadOwner(head)
	if err != nil {
		return nil, file, err
	}
	return &o, file, nil
}

// hasSnapshot reports whether the member has applied a snapshot from the leader. Until then, the
// database in it has a name of its own, and a restart discards it (etcd v3.7, etcdserver/api/snap).
func (m *Member) hasSnapshot(ctx context.Context) bool {
	info, err := m.Files.Stat(ctx, path.Join(m.DataDir, "member/snap"))
	has := func(suffix string) bool {
		return slices.ContainsFunc(info.Names, func(name string) bool { return strings.HasSuffix(name, suffix) })
	}
	return err == nil && has(".snap") && !has(".snap.db")
}

// removeData removes the rest of etcd's data, and the data directory if this run
// made it.
func (m *Member) removeData(ctx context.Context) error {
	dir := m.DataDir
	if !m.Made.dir {
		dir = path.Join(dir, "member")
	}
	return m.Files.RemoveAll(ctx, dir)
}
