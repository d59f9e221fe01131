//go:build linux

package nodes

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// SlowDisk limits the writes of each service and container of a node to so many in a second, until
// ctx ends or the node goes off. The limit stays on those that exist by then.
func (n *Node) SlowDisk(ctx context.Context, writes int) error {
	device, err := diskOf(n.dir())
	if err != nil {
		return err
	}
	file, limit := "blkio.throttle.write_iops_device", fmt.Sprintf("%s %d", device, writes)
	if n.lab.groups.unified {
		file, limit = "io.max", fmt.Sprintf("%s wiops=%d", device, writes)
	}
	for _, root := range n.lab.groups.dirs(n.lab.name, n.name) {
		if _, err := os.Stat(filepath.Join(root, file)); err == nil {
			go limitGroups(ctx, root, file, limit)
			return os.WriteFile(filepath.Join(root, file), []byte(limit), 0o644)
		}
	}
	return fmt.Errorf("this machine's control groups have no %s", file)
}

// limitGroups also finds the groups that appear later, because on version 1 they inherit no limit.
func limitGroups(ctx context.Context, root, file, limit string) {
	for done := map[string]bool{}; ctx.Err() == nil; time.Sleep(250 * time.Millisecond) {
		_ = filepath.WalkDir(root, func(dir string, entry fs.DirEntry, err error) error {
			if err == nil && entry.IsDir() && !done[dir] { // a group can end at any time
				done[dir] = os.WriteFile(filepath.Join(dir, file), []byte(limit), 0o644) == nil
			}
			return nil
		})
	}
}

// diskOf returns the major and minor number of the whole disk below a directory.
func diskOf(dir string) (string, error) {
	var info unix.Stat_t
	if err := unix.Stat(dir, &info); err != nil {
		return "", err
	}
	device := fmt.Sprintf("/sys/dev/block/%d:%d/", unix.Major(info.Dev), unix.Minor(info.Dev))
	if _, err := os.Stat(device + "partition"); err == nil {
		device += "../"
	}
	numbers, err := os.ReadFile(device + "dev")
	return strings.TrimSpace(string(numbers)), err
}
