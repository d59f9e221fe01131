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
	var stat unix.Statfs_t
	dir := stateRoot()
	err := unix.Statfs(dir, &stat)
	for errors.Is(err, fs.ErrNotExist) && dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		err = unix.Statfs(dir, &stat)
	}
	if err != nil {
		return fmt.Errorf("free space of %s: %w", dir, err)
	}
	block := float64(stat.Bsize)
	return enoughSpace(dir, float64(stat.Blocks)*block, float64(stat.Bavail)*block)
}

func enoughSpace(dir string, size, free float64) error {
	need := size/10 + labSpace
	if free >= need {
		return nil
	}
	return fmt.Errorf("%s has %.1f GB free, and tests of scheduled snapshots need %.1f GB, because those keep a tenth of the disk free; "+
		"make room, or set HACTL_LAB_STATE", dir, free/1e9, need/1e9)
}
