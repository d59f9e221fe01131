package host

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// RemoveAll implements Files. It removes nothing of a path if a file system is
// mounted anywhere below it. It opens each directory relative to its parent
// without following links, so that no other process can redirect the removal.
// It syncs each parent directory once.
func (l *Local) RemoveAll(ctx context.Context, paths ...string) (err error) {
	parents := map[string]*os.File{}
	defer func() {
		for _, dir := range parents {
			err = errors.Join(err, dir.Sync(), dir.Close())
		}
	}()
	for _, path := range paths {
		if err := l.removeAll(ctx, path, parents); err != nil {
			return err
		}
	}
	return nil
}

// removeAll removes one path. It opens the parent directory if parents does not
// have it.
func (l *Local) removeAll(ctx context.Context, path string, parents map[string]*os.File) error {
	real, err := l.real(ctx, "remove", path)
	if err != nil {
		return err
	}
	if real == filepath.Clean(l.root) {
		return &fs.PathError{Op: "remove", Path: path, Err: fs.ErrInvalid}
	}
	if points, err := l.MountPoints(ctx, path); err != nil && !errors.Is(err, errors.ErrUnsupported) {
		return err
	} else if len(points) > 0 && !isLink(real) {
		return &MountedError{Path: points[0]}
	}
	name := filepath.Dir(real)
	parent := parents[name]
	if parent == nil {
		if parent, err = openDir(name); errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		parents[name] = parent
	}
	mount, err := mountID(parent)
	if err != nil {
		return err
	}
	return removeBelow(ctx, parent, filepath.Base(real), mount)
}

func isLink(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode()&fs.ModeSymlink != 0
}

// removeBelow removes the entry name of the open directory, which is on a mount.
func removeBelow(ctx context.Context, parent *os.File, name string, mount int) error {
	path := filepath.Join(parent.Name(), name)
	err := unlink(parent, name, 0)
	if err == nil {
		return nil
	}
	// Linux says EISDIR, POSIX EPERM.
	if !errors.Is(err, unix.EISDIR) && !errors.Is(err, unix.EPERM) && !errors.Is(err, unix.EBUSY) {
		return &fs.PathError{Op: "remove", Path: path, Err: err}
	}
	dir, openErr := openBelow(parent, name)
	if errors.Is(openErr, unix.ENOTDIR) || errors.Is(openErr, unix.ELOOP) {
		if errors.Is(err, unix.EBUSY) {
			return &MountedError{Path: path}
		}
		return &fs.PathError{Op: "remove", Path: path, Err: err}
	}
	if openErr != nil {
		return &fs.PathError{Op: "open", Path: path, Err: openErr}
	}
	if err := errors.Join(removeEntries(ctx, dir, mount), dir.Close()); err != nil {
		return err
	}
	err = unlink(parent, name, unix.AT_REMOVEDIR)
	switch {
	case errors.Is(err, unix.EBUSY):
		return &MountedError{Path: path}
	case err != nil:
		return &fs.PathError{Op: "remove", Path: path, Err: err}
	}
	return nil
}

// removeEntries empties dir, unless it is on another mount: one that was made
// after the check. A bind mount can have the same device as its parent.
func removeEntries(ctx context.Context, dir *os.File, mount int) error {
	if here, err := mountID(dir); err != nil {
		return err
	} else if here != mount {
		return &MountedError{Path: dir.Name()}
	}
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return err
	}
	for _, name := range names {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := removeBelow(ctx, dir, name, mount); err != nil {
			return err
		}
	}
	return nil
}

// unlink removes the entry. A missing entry is not an error.
func unlink(parent *os.File, name string, flags int) error {
	err := unix.Unlinkat(int(parent.Fd()), name, flags)
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	return err
}

func openBelow(parent *os.File, name string) (*os.File, error) {
	const flags = unix.O_RDONLY | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC
	fd, err := unix.Openat(int(parent.Fd()), name, flags, 0)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), filepath.Join(parent.Name(), name)), nil
}

// Rename implements Files.
func (l *Local) Rename(ctx context.Context, oldPath, newPath string) error {
	from, err := l.real(ctx, "rename", oldPath)
	if err != nil {
		return err
	}
	to, err := l.real(ctx, "rename", newPath)
	if err != nil {
		return err
	}
	l.writing.Lock()
	defer l.writing.Unlock()
	source, err := openDir(filepath.Dir(from))
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := openDir(filepath.Dir(to))
	if err != nil {
		return err
	}
	defer target.Close()
	if err := renameNew(source, target, filepath.Base(from), filepath.Base(to)); err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return errors.Join(target.Sync(), source.Sync())
}
