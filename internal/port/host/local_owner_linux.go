package host

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// Chown implements Owners. It changes the owner first, so that no other user
// has more access in between than before or after.
func (l *Local) Chown(ctx context.Context, path string, owner Owner, perm fs.FileMode) error {
	real, err := l.real(ctx, "chown", path)
	if err != nil {
		return err
	}
	// Both changes apply to the same file, whatever the path leads to by then.
	// Opening a pipe must not wait for a writer.
	file, err := os.OpenFile(real, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	err = file.Chown(int(owner.User), int(owner.Group))
	if err == nil {
		err = file.Chmod(perm.Perm())
	}
	return errors.Join(err, file.Close())
}

// ChownTree implements Owners. It walks on descriptors: what it has judged is
// what it changes. A directory changes after its entries, so that its new owner
// cannot put links among them meanwhile.
func (l *Local) ChownTree(ctx context.Context, path string, owner Owner) error {
	real, err := l.real(ctx, "chown", path)
	if err != nil {
		return err
	}
	fd, err := unix.Open(real, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return &fs.PathError{Op: "chown", Path: path, Err: err}
	}
	return chownEntry(ctx, os.NewFile(uintptr(fd), real), owner, true)
}

// chownEntry sets the owner of an entry that is open with O_PATH and of
// everything below it, and closes it. If others than root can add entries to
// its directory, a file must have only one name.
func chownEntry(ctx context.Context, entry *os.File, owner Owner, onlyRoot bool) error {
	defer entry.Close()
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	fd, path := int(entry.Fd()), entry.Name()
	var info unix.Stat_t
	if err := unix.Fstat(fd, &info); err != nil {
		return &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	kind := info.Mode & unix.S_IFMT
	if kind == unix.S_IFDIR {
		if err := chownEntries(ctx, entry, owner, info.Uid == 0 && info.Mode&0o022 == 0); err != nil {
			return err
		}
	}
	switch {
	case kind == unix.S_IFLNK, Owner{User: int64(info.Uid), Group: int64(info.Gid)} == owner:
		return nil
	case kind == unix.S_IFREG && info.Nlink > 1 && !onlyRoot:
		return &SharedFileError{Path: path}
	}
	if err := unix.Fchownat(fd, "", int(owner.User), int(owner.Group), unix.AT_EMPTY_PATH); err != nil {
		return &fs.PathError{Op: "chown", Path: path, Err: err}
	}
	return nil
}

// chownEntries sets the owner of everything below dir, which is open with O_PATH.
func chownEntries(ctx context.Context, dir *os.File, owner Owner, onlyRoot bool) error {
	fd, err := unix.Openat(int(dir.Fd()), ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return &fs.PathError{Op: "open", Path: dir.Name(), Err: err}
	}
	list := os.NewFile(uintptr(fd), dir.Name())
	defer list.Close()
	names, err := list.Readdirnames(-1)
	if err != nil {
		return err
	}
	for _, name := range names {
		path := filepath.Join(dir.Name(), name)
		fd, err := unix.Openat(int(list.Fd()), name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if errors.Is(err, unix.ENOENT) {
			continue
		}
		if err != nil {
			return &fs.PathError{Op: "open", Path: path, Err: err}
		}
		if err := chownEntry(ctx, os.NewFile(uintptr(fd), path), owner, onlyRoot); err != nil {
			return err
		}
	}
	return nil
}
