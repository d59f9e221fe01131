//go:build linux

package nodes

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// labSpace is an allowance for the disks of the labs that run at one time.
const labSpace = 5e9

// CheckSpace returns an error if the file system of the nodes' disks is too full for the
// tests. The nodes see its size and its free space as their own.
func CheckSpace() error {
	f, err := fileSystemOf(stateRoot())
	if err != nil {
		return err
	}
	return enoughSpace(f.dir, f.size, f.free)
}

// fileSystem describes the one that has a directory, or would have it.
type fileSystem struct {
	dir        string
	size, free float64 // bytes
	// holdsOverlays says that it can be an upper layer, and holdsSystems that debootstrap accepts it.
	holdsOverlays, holdsSystems bool
}

func fileSystemOf(dir string) (fileSystem, error) {
	var stat unix.Statfs_t
	err := unix.Statfs(dir, &stat)
	for errors.Is(err, fs.ErrNotExist) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		err = unix.Statfs(dir, &stat)
	}
	if err != nil {
		return fileSystem{}, fmt.Errorf("free space of %s: %w", dir, err)
	}
	block := float64(stat.Bsize)
	f := fileSystem{dir: dir, size: float64(stat.Blocks) * block, free: float64(stat.Bavail) * block}
	f.holdsSystems = stat.Flags&(unix.ST_NODEV|unix.ST_NOEXEC) == 0
	switch stat.Type {
	case unix.OVERLAYFS_SUPER_MAGIC, unix.NFS_SUPER_MAGIC, unix.ECRYPTFS_SUPER_MAGIC, unix.V9FS_MAGIC:
	default:
		f.holdsOverlays = true
	}
	return f, nil
}

func (f fileSystem) tooFull(need float64, variable string) string {
	return fmt.Sprintf("%s has %.1f GB free, and needs %.0f GB; make room, or set %s", f.dir, f.free/1e9, need/1e9, variable)
}

func enoughSpace(dir string, size, free float64) error {
	need := size/10 + labSpace
	if free >= need {
		return nil
	}
	return fmt.Errorf("%s has %.1f GB free, and tests of scheduled snapshots need %.1f GB, because those keep a tenth of the disk free; "+
		"make room, or set HACTL_LAB_STATE", dir, free/1e9, need/1e9)
}
