package wipe

import (
	"context"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
)

// setAsideName matches the names under which hactl moves data aside. Users' own backups may lie beside them.
var setAsideName = regexp.MustCompile(`((backup-(log-)?|\.old-)\d{8}-\d{6}(-\d+|-log)?|-member\.old(\.~\d+~)?)$`)

// oldData returns the directories with data that no member uses.
func (r *Record) oldData(ctx context.Context, files host.Files) (list []string) {
	for _, held := range state.Holding(ctx, files, state.OldData, r.Dirs) {
		list = append(list, held.Path)
	}
	if r.LogDir != "" && path.Dir(r.LogDir) != r.dataDir() {
		beside, _ := files.Stat(ctx, path.Dir(r.LogDir)) // it may be gone
		for _, name := range beside.Names {
			if strings.HasPrefix(name, "backup-") || strings.HasPrefix(name, path.Base(r.LogDir)+".old-") {
				list = append(list, path.Join(path.Dir(r.LogDir), name))
			}
		}
	}
	for _, own := range r.retiredData() {
		if nodefiles.Any(ctx, files, own) {
			list = append(list, own)
		}
	}
	return list
}

// retiredData returns where the member of an etcd host has had its data, which is moved aside only from the usual place.
func (r *Record) retiredData() []string {
	if r.Role != nodeinfo.EtcdHost {
		return nil
	}
	if r.LogDir == "" {
		return []string{path.Join(r.dataDir(), "member")}
	}
	return []string{path.Join(r.dataDir(), "member"), r.LogDir}
}

// outdated returns the parts of old data that are earlier states of the data with which the cluster goes on. It leaves
// out what a recovery has given up, what an earlier cluster has left, and what it cannot tell from those.
func (r *Record) outdated(ctx context.Context, files host.Files, dir string) []string {
	if strings.HasPrefix(dir, nodefiles.SQLiteDir+"-backup-") {
		return r.migrated(ctx, files, dir)
	}
	id, written := readData(ctx, files, nodefiles.WAL(dir), path.Join(dir, "wal"), dir)
	isOwn := strings.Contains(path.Base(dir), state.RemovedPrefix) || slices.Contains(r.retiredData(), dir)
	isOther := id != "" && r.Cluster.EtcdID != "" && id != r.Cluster.EtcdID
	isEarlierState := id != "" && id == r.Cluster.EtcdID && r.Cluster.existedAt(written) && setAsideName.MatchString(dir)
	if isOwn && !isOther || isEarlierState {
		return []string{dir}
	}
	return nil
}

// migrated returns the files of SQLite whose data this cluster has taken to etcd. What recoveries have given up lies in
// directories beside them.
func (r *Record) migrated(ctx context.Context, files host.Files, dir string) (list []string) {
	var written time.Time
	for _, suffix := range []string{"", "-shm", "-wal"} {
		file := path.Join(dir, path.Base(nodefiles.SQLiteFile)+suffix)
		if info, err := files.Stat(ctx, file); err == nil {
			list = append(list, file)
			written = later(written, info.Changed)
		}
	}
	if !r.Cluster.existedAt(written) || !setAsideName.MatchString(dir) {
		return nil
	}
	return list
}

func (c Cluster) existedAt(moment time.Time) bool {
	return !c.Created.IsZero() && !moment.Before(c.Created)
}

// readData returns the ID of the cluster in the first of the directories that has a readable log, and when that log was
// last written. The ID is "" if there is none.
func readData(ctx context.Context, files host.Files, logDirs ...string) (id string, written time.Time) {
	for _, dir := range logDirs {
		owner, _, _ := membership.ReadOwner(ctx, files, dir)
		if owner == nil {
			continue
		}
		for _, file := range filesIn(ctx, files, dir) {
			written = later(written, file.Changed)
		}
		return strconv.FormatUint(owner.Cluster, 16), written
	}
	return "", written
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// logLast returns the paths that delete a directory with data. The log goes last, because only it tells a repeated run
// whose data that is.
func logLast(dir string) []string {
	return []string{path.Join(dir, "member", "snap"), path.Join(dir, "snap"), dir}
}
