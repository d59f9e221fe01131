package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// renameNew renames an entry of source and never replaces one of target. On the few file systems without
// RENAME_NOREPLACE, another process could create the new one after the check.
func renameNew(source, target *os.File, oldName, newName string) error {
	from, to := int(source.Fd()), int(target.Fd())
	err := unix.Renameat2(from, oldName, to, newName, unix.RENAME_NOREPLACE)
	if !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOSYS) {
		return err
	}
	var there unix.Stat_t
	if err := unix.Fstatat(to, newName, &there, unix.AT_SYMLINK_NOFOLLOW); !errors.Is(err, unix.ENOENT) {
		return errors.Join(err, unix.EEXIST)
	}
	return unix.Renameat(from, oldName, to, newName)
}

// MountPoints implements Mounts, as the kernel lists them for this process.
func (l *Local) MountPoints(ctx context.Context, dir string) ([]string, error) {
	real, err := l.real(ctx, "mounts", dir)
	if err != nil {
		return nil, err
	}
	real, err = filepath.EvalSymlinks(real)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	table, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return nil, err
	}
	defer table.Close()
	mounts, err := mountinfo.GetMountsFromReader(table, nil)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", table.Name(), err)
	}
	var points []string
	for _, m := range mounts {
		if below(m.Mountpoint, real) {
			points = append(points, l.shown(m.Mountpoint))
		}
	}
	return points, nil
}

// mountID returns the ID of the mount that an open directory is on. The kernel
// reports it for a descriptor since Linux 3.15, see proc_pid_fdinfo(5).
func mountID(dir *os.File) (int, error) {
	info, err := os.ReadFile(fmt.Sprintf("/proc/self/fdinfo/%d", dir.Fd()))
	if err != nil {
		return 0, fmt.Errorf("find the mount of %s: %w", dir.Name(), err)
	}
	for line := range strings.Lines(string(info)) {
		if id, ok := strings.CutPrefix(line, "mnt_id:"); ok {
			return strconv.Atoi(strings.TrimSpace(id))
		}
	}
	return 0, fmt.Errorf("find the mount of %s: %w", dir.Name(), errors.ErrUnsupported)
}

// shown returns the path relative to the root, as callers of Files use it.
func (l *Local) shown(real string) string {
	if l.root == "/" {
		return real
	}
	root, err := filepath.EvalSymlinks(l.root)
	if err != nil {
		root = filepath.Clean(l.root)
	}
	return filepath.Join("/", strings.TrimPrefix(real, root))
}

var unmountBits = map[UnmountFlag]int{
	UnmountForce: unix.MNT_FORCE, UnmountDetach: unix.MNT_DETACH,
	UnmountExpire: unix.MNT_EXPIRE, UnmountNoFollow: unix.UMOUNT_NOFOLLOW,
}

// Unmount implements Mounts.
func (l *Local) Unmount(ctx context.Context, path string, flags ...UnmountFlag) error {
	real, err := l.real(ctx, "unmount", path)
	if err != nil {
		return err
	}
	bits := unix.UMOUNT_NOFOLLOW
	for _, f := range flags {
		bit, ok := unmountBits[f]
		if !ok {
			return &fs.PathError{Op: "unmount", Path: path, Err: errors.New("unknown flag " + string(f))}
		}
		bits |= bit
	}
	if _, limited := ctx.Deadline(); limited && bits&unix.MNT_EXPIRE == 0 {
		unmounted, err := l.unmountInChild(ctx, path, real, bits)
		if unmounted || err != nil {
			return err
		}
	}
	err = unix.Unmount(real, bits)
	if errors.Is(err, unix.EAGAIN) && bits&unix.MNT_EXPIRE != 0 {
		err = unix.Unmount(real, bits) // the first call only marks the mount as expired
	}
	if err == nil || errors.Is(err, unix.ENOENT) {
		return nil
	}
	// EINVAL means that nothing is mounted there, or that the flags exclude
	// each other. Without root, the answer is EPERM in any case.
	points, listErr := l.MountPoints(ctx, path)
	if (errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EPERM) && listErr == nil) && !slices.Contains(points, l.shown(real)) {
		return nil
	}
	return &fs.PathError{Op: "unmount", Path: path, Err: err}
}

// ownerOf returns the owner of a file.
func ownerOf(info fs.FileInfo) Owner {
	if s, ok := info.Sys().(*syscall.Stat_t); ok {
		return Owner{User: int64(s.Uid), Group: int64(s.Gid)}
	}
	return Owner{}
}

// Lock takes a lock and holds it until release is called or the process ends,
// for whatever reason. It never blocks: if another process has the lock, the
// error is a *LockedError with the holder that this process gave. A process
// cannot take a lock twice.
func (l *Local) Lock(ctx context.Context, path, holder string) (release func() error, err error) {
	real, err := l.real(ctx, "lock", path)
	if err != nil {
		return nil, err
	}
	file, err := os.OpenFile(real, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		defer file.Close()
		if !errors.Is(err, unix.EWOULDBLOCK) {
			return nil, fmt.Errorf("lock %s: %w", path, err)
		}
		text := make([]byte, 512)
		n, _ := file.ReadAt(text, 0) // a short file ends in an error
		other, _, _ := strings.Cut(string(text[:n]), "\n")
		return nil, &LockedError{Path: filepath.Clean(path), Holder: strings.TrimSpace(other)}
	}
	err = file.Truncate(0) // remove the text of an earlier holder
	if err == nil {
		_, err = file.WriteAt([]byte(holder+"\n"), 0)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", path, err), file.Close())
	}
	// The file is not removed: two processes could then lock two files of
	// the same name.
	return func() error { return errors.Join(file.Truncate(0), file.Close()) }, nil
}
