package wipe

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
)

const snapshotSuffix = ".snapshot"

// file is a regular file.
type file struct {
	path string
	host.Info
}

// filesIn returns the regular files at a path or below it. It follows no link below the path.
func filesIn(ctx context.Context, files host.Files, top string) (list []file) {
	info, err := files.Stat(ctx, top)
	if err == nil && info.Mode.IsRegular() {
		return []file{{top, info}}
	}
	for _, name := range info.Names {
		if entry, err := files.Stat(ctx, path.Join(top, name)); err == nil && !entry.Link {
			list = append(list, filesIn(ctx, files, path.Join(top, name))...)
		}
	}
	return list
}

// secrets returns what a wipe deletes besides data, keys for encryption at rest and its own record.
func (r *Record) secrets(ctx context.Context, files host.Files) []state.Held {
	list := state.Holding(ctx, files, state.Secret, r.Dirs)
	for _, credential := range r.Copies {
		if nodefiles.Any(ctx, files, credential) {
			list = append(list, state.Held{Path: credential, Purpose: "the credentials for etcd"})
		}
	}
	if r.Role == nodeinfo.EtcdHost { // no reset has run on it
		for _, leftover := range state.Leftovers(ctx, files) {
			list = append(list, state.Held{Path: leftover, Purpose: "what an unfinished operation has left"})
		}
	}
	return slices.DeleteFunc(list, func(held state.Held) bool { return held.Path == state.RemovalFile || r.spares(held.Path) })
}

// spares reports whether a path is one of the user's files, or a directory with one.
func (r *Record) spares(name string) bool {
	return slices.ContainsFunc(r.Spared, func(own string) bool { return strings.HasPrefix(own+"/", name+"/") })
}

// Doomed returns the paths that a wipe would delete now, without the data that is still in use.
func (r *Record) Doomed(ctx context.Context, files host.Files) (list []string) {
	for _, secret := range r.secrets(ctx, files) {
		list = append(list, secret.Path)
	}
	return append(list, r.outdatedData(ctx, files)...)
}

// outdatedData returns none on a control plane beside which an etcd goes on: that one may have made them.
func (r *Record) outdatedData(ctx context.Context, files host.Files) (list []string) {
	isEtcdHost := !nodefiles.Any(ctx, files, nodefiles.Manifests()[1:]...) && runsEtcd(ctx, files)
	if isEtcdHost {
		return nil
	}
	for _, dir := range r.oldData(ctx, files) {
		list = append(list, r.outdated(ctx, files, dir)...)
	}
	return slices.DeleteFunc(list, r.spares)
}

// places returns where a host has last copies.
func (r *Record) places(ctx context.Context, files host.Files) []state.Held {
	list := state.Holding(ctx, files, state.LastCopy, r.Dirs)
	for _, dir := range r.SnapshotDirs {
		if slices.ContainsFunc(list, func(held state.Held) bool { return strings.HasPrefix(dir+"/", held.Path+"/") }) {
			continue
		}
		info, _ := files.Stat(ctx, dir) // the user may have other files there
		for _, name := range info.Names {
			if strings.HasSuffix(name, snapshotSuffix) {
				list = append(list, state.Held{Path: path.Join(dir, name), Purpose: "a snapshot"})
			}
		}
	}
	return list
}

// AddSnapshotDirs notes the local ones among some directories with snapshots.
func (r *Record) AddSnapshotDirs(dirs ...string) {
	for _, dir := range dirs {
		if path.IsAbs(dir) && !slices.Contains(r.SnapshotDirs, path.Clean(dir)) {
			r.SnapshotDirs = append(r.SnapshotDirs, path.Clean(dir))
		}
	}
}

// LastCopies returns the files that must move to another host: first the keys, then the snapshots, the latest first.
func (r *Record) LastCopies(ctx context.Context, files host.Files) (list []nodeinfo.LastCopy) {
	var found []file
	for _, place := range r.places(ctx, files) {
		found = append(found, filesIn(ctx, files, place.Path)...)
	}
	slices.SortStableFunc(found, func(a, b file) int { return b.Changed.Compare(a.Changed) })
	var snapshots []nodeinfo.LastCopy
	for _, f := range found {
		row, _ := state.Find(state.File, f.path)
		if row.Holds == state.Secret || r.spares(f.path) {
			continue
		}
		last := nodeinfo.LastCopy{Path: f.path, Size: f.Size}
		last.Snapshot = strings.HasSuffix(f.path, snapshotSuffix) || f.Size > maxKeyFile
		if last.Snapshot {
			snapshots = append(snapshots, last)
		} else {
			list = append(list, last)
		}
	}
	return append(list, snapshots...)
}

// maxKeyFile is the size above which a file counts as a snapshot whatever its name, in bytes.
const maxKeyFile = 64 << 10

// Kept returns all data and keys that hactl knows a host to have after it has left its cluster.
func (r *Record) Kept(ctx context.Context, files host.Files) (list []nodeinfo.Kept) {
	all := slices.Concat(r.places(ctx, files), state.Holding(ctx, files, state.Secret, r.Dirs))
	for _, dir := range r.oldData(ctx, files) {
		all = append(all, state.Held{Path: dir, Purpose: "data of etcd or SQLite that was moved aside"})
	}
	for _, foreign := range r.Foreign {
		all = append(all, state.Held{Path: foreign.Path, Purpose: foreign.Content})
	}
	for _, held := range all {
		if len(filesIn(ctx, files, held.Path)) > 0 {
			content, _, _ := strings.Cut(held.Purpose, ";") // the rest is for the manual
			list = append(list, nodeinfo.Kept{Path: held.Path, Content: content})
		}
	}
	slices.SortStableFunc(list, func(a, b nodeinfo.Kept) int { return cmp.Compare(a.Path, b.Path) })
	return slices.CompactFunc(list, func(a, b nodeinfo.Kept) bool { return a.Path == b.Path })
}
