package host

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"syscall"
)

// isHidden reports whether the base's entry at path is no longer visible,
// because a parent directory was removed or a file system unmounted.
func (o *Overlay) isHidden(path string) bool {
	return slices.ContainsFunc(o.hidden, func(dir string) bool { return path != dir && below(path, dir) })
}

// baseStat is Stat of the visible part of the base.
func (o *Overlay) baseStat(ctx context.Context, path string) (Info, error) {
	if o.isHidden(path) {
		return Info{}, &fs.PathError{Op: "stat", Path: path, Err: syscall.ENOENT}
	}
	info, err := o.base.Stat(ctx, path)
	if err == nil && slices.Contains(o.hidden, path) && info.Mode.IsDir() {
		info.Names = []string{}
	}
	return info, err
}

// Chown implements Owners. It does not copy the content.
func (o *Overlay) Chown(ctx context.Context, path string, owner Owner, perm fs.FileMode) error {
	return o.change(ctx, "chown", path, func(ctx context.Context, path string) error { return o.chown(ctx, path, owner, perm) })
}

func (o *Overlay) chown(ctx context.Context, path string, owner Owner, perm fs.FileMode) error {
	info, err := o.stat(ctx, path)
	if err != nil {
		return err
	}
	mode := info.Mode.Type() | perm.Perm()
	if mode == info.Mode && owner == info.Owner {
		return nil
	}
	n := node{size: info.Size, source: path, changed: info.Changed}
	if known := o.nodes[path]; known != nil {
		n = *known
	}
	n.mode, n.owner = mode, owner
	o.nodes[path] = &n
	o.changes = append(o.changes, Change{Kind: OwnerChanged, Path: path, Mode: mode, Owner: owner})
	return nil
}

// ChownTree implements Owners; each entry with another owner is one change.
func (o *Overlay) ChownTree(ctx context.Context, path string, owner Owner) error {
	return o.change(ctx, "chown", path, func(ctx context.Context, path string) error { return o.chownTree(ctx, path, owner) })
}

func (o *Overlay) chownTree(ctx context.Context, path string, owner Owner) error {
	info, err := o.stat(ctx, path)
	if err != nil {
		return err
	}
	if err := o.chown(ctx, path, owner, info.Mode); err != nil {
		return err
	}
	for _, name := range info.Names {
		entry := filepath.Join(path, name)
		info, err := o.stat(ctx, entry)
		if errors.Is(err, fs.ErrNotExist) || err == nil && info.Link {
			continue
		}
		if err == nil {
			err = o.chownTree(ctx, entry, owner)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// RemoveAll implements Files; the removal of a tree is one change.
func (o *Overlay) RemoveAll(ctx context.Context, paths ...string) error {
	for _, path := range paths {
		if err := o.change(ctx, "remove", path, o.removeAll); err != nil {
			return err
		}
	}
	return nil
}

func (o *Overlay) removeAll(ctx context.Context, path string) error {
	info, err := o.stat(ctx, path)
	if err != nil || info.Link || len(info.Names) == 0 {
		return o.remove(ctx, path)
	}
	if path == "/" {
		return &fs.PathError{Op: "remove", Path: path, Err: fs.ErrInvalid}
	}
	points, err := o.mountPoints(ctx, path)
	if err != nil {
		return err
	}
	if len(points) > 0 {
		return &MountedError{Path: points[0]}
	}
	o.hide(path)
	o.nodes[path] = nil
	o.changes = append(o.changes, Change{Kind: TreeRemoved, Path: path, Mode: info.Mode})
	return nil
}

// hide hides everything below path.
func (o *Overlay) hide(path string) {
	maps.DeleteFunc(o.nodes, func(p string, _ *node) bool { return p != path && below(p, path) })
	o.hidden = append(o.hidden, path)
}

// Rename implements Files.
func (o *Overlay) Rename(ctx context.Context, oldPath, newPath string) error {
	newPath, err := checkPath(ctx, "rename", newPath)
	if err != nil {
		return err
	}
	return o.change(ctx, "rename", oldPath, func(ctx context.Context, oldPath string) error { return o.rename(ctx, oldPath, newPath) })
}

func (o *Overlay) rename(ctx context.Context, oldPath, newPath string) error {
	info, err := o.renamable(ctx, oldPath, newPath)
	if err != nil {
		return err
	}
	moved := map[string]*node{}
	if err := o.collect(ctx, oldPath, newPath, moved); err != nil {
		return err
	}
	o.hide(oldPath)
	o.nodes[oldPath] = nil
	maps.Copy(o.nodes, moved)
	o.changes = append(o.changes, Change{Kind: PathMoved, Path: newPath, From: oldPath, Mode: info.Mode})
	return nil
}

// renamable checks whether Rename is possible and describes oldPath.
func (o *Overlay) renamable(ctx context.Context, oldPath, newPath string) (Info, error) {
	refused := func(path string, why error) (Info, error) {
		return Info{}, &fs.PathError{Op: "rename", Path: path, Err: why}
	}
	info, err := o.stat(ctx, oldPath)
	if err != nil {
		return Info{}, err
	}
	if below(newPath, oldPath) && newPath != oldPath {
		return refused(newPath, syscall.EINVAL)
	}
	if _, err := o.stat(ctx, newPath); err == nil {
		return refused(newPath, fs.ErrExist)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return Info{}, err
	}
	parent := filepath.Dir(newPath)
	if up, err := o.stat(ctx, parent); err != nil {
		return Info{}, err
	} else if !up.Mode.IsDir() {
		return refused(newPath, syscall.ENOTDIR)
	}
	points, err := o.mountPoints(ctx, "/")
	if err != nil {
		return Info{}, err
	}
	if slices.Contains(points, oldPath) {
		return refused(oldPath, syscall.EBUSY)
	}
	if mountOf(points, oldPath) != mountOf(points, parent) {
		return refused(newPath, syscall.EXDEV)
	}
	return info, nil
}

// mountOf returns the mount point of the file system that path is on.
func mountOf(points []string, path string) string {
	deepest := "/"
	for _, p := range points {
		if below(path, p) && len(p) > len(deepest) {
			deepest = p
		}
	}
	return deepest
}

// collect adds the entries at path and below it to moved, by their paths after
// the move. It does not copy contents, which may be large.
func (o *Overlay) collect(ctx context.Context, path, newPath string, moved map[string]*node) error {
	info, err := o.stat(ctx, path)
	if err != nil {
		return err
	}
	n := &node{mode: info.Mode, owner: info.Owner, size: info.Size, source: path, changed: info.Changed}
	if known := o.nodes[path]; known != nil {
		n = known
	}
	moved[newPath] = n
	for _, name := range info.Names {
		if err := o.collect(ctx, filepath.Join(path, name), filepath.Join(newPath, name), moved); err != nil {
			return err
		}
	}
	return nil
}

// MountPoints implements Mounts. It leaves out recorded unmounts.
func (o *Overlay) MountPoints(ctx context.Context, dir string) ([]string, error) {
	return locked(ctx, o, "mounts", dir, o.mountPoints)
}

func (o *Overlay) mountPoints(ctx context.Context, dir string) ([]string, error) {
	points, err := o.base.MountPoints(ctx, dir)
	for _, p := range o.unmounted {
		for i := len(points) - 1; i >= 0; i-- {
			if points[i] == p {
				points = slices.Delete(points, i, i+1)
				break
			}
		}
	}
	return points, err
}

// Unmount implements Mounts. It records the change and hides what was mounted.
func (o *Overlay) Unmount(ctx context.Context, path string, _ ...UnmountFlag) error {
	return o.change(ctx, "unmount", path, o.unmount)
}

func (o *Overlay) unmount(ctx context.Context, path string) error {
	points, err := o.mountPoints(ctx, path)
	if err != nil || !slices.Contains(points, path) {
		return err
	}
	if slices.ContainsFunc(points, func(p string) bool { return p != path }) {
		return &fs.PathError{Op: "unmount", Path: path, Err: syscall.EBUSY}
	}
	o.unmounted = append(o.unmounted, path)
	if len(points) == 1 {
		o.hide(path)
	}
	o.changes = append(o.changes, Change{Kind: Unmounted, Path: path})
	return nil
}
