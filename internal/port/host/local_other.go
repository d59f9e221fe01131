//go:build !linux

package host

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

func openDir(path string) (*os.File, error) { return os.Open(path) }

func renameNew(source, target *os.File, oldName, newName string) error {
	oldPath, newPath := filepath.Join(source.Name(), oldName), filepath.Join(target.Name(), newName)
	if _, err := os.Lstat(newPath); !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(err, fs.ErrExist)
	}
	return os.Rename(oldPath, newPath)
}

// ownerOf returns no owner: hactl changes only Linux machines.
func ownerOf(fs.FileInfo) Owner { return Owner{} }

// Chown implements Owners; hactl changes only Linux machines.
func (l *Local) Chown(context.Context, string, Owner, fs.FileMode) error {
	return errors.ErrUnsupported
}

// ChownTree implements Owners; hactl changes only Linux machines.
func (l *Local) ChownTree(context.Context, string, Owner) error { return errors.ErrUnsupported }

// mountID returns 0: hactl changes only Linux machines.
func mountID(*os.File) (int, error) { return 0, nil }

// MountPoints implements Mounts; hactl changes only Linux machines.
func (l *Local) MountPoints(context.Context, string) ([]string, error) {
	return nil, errors.ErrUnsupported
}

// Unmount implements Mounts; hactl changes only Linux machines.
func (l *Local) Unmount(context.Context, string, ...UnmountFlag) error { return errors.ErrUnsupported }

// Lock does nothing: hactl changes only Linux machines.
func (l *Local) Lock(context.Context, string, string) (release func() error, err error) {
	return func() error { return nil }, nil
}

func (l *Local) cachedVersion(ctx context.Context, program string) ([]byte, error) {
	return l.Exec(ctx, program, "--version")
}
