// Package disk measures how long a disk takes to make a write safe. etcd waits for that with
// each write, and loses its leader if it takes too long. A slow disk is never refused. It also
// reads the free space of a disk.
package disk

import (
	"cmp"
	"context"
	"path"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/mounts"
	"github.com/hactl/hactl/internal/port/host"
)

// Slow is how long the 99th percentile of fsync may be (etcd v3.7, documentation "Hardware
// recommendations": less than 10 ms).
const Slow = 10 * time.Millisecond

// Check returns a faults.WarningError with the name of the device if the disk under the data
// directory of etcd, which need not exist, is slow. Measure is Latency.
func Check(ctx context.Context, files host.Files, dataDir string, measure func(context.Context, string) (time.Duration, error)) error {
	dir := existing(ctx, files, dataDir)
	took, err := measure(ctx, dir)
	if err != nil {
		return faults.Warningf("how fast the disk under %s is could not be tried: %v", dataDir, err)
	}
	if took <= Slow {
		return nil
	}
	return faults.Warningf("on the disk under %s (%s), fsync takes %s, and etcd wants less than %s: it may lose its leader under load. A busy machine also causes this; if it was idle, use a local SSD",
		dataDir, Device(ctx, files, dir), took.Round(time.Millisecond), Slow)
}

// existing returns the directory, or the nearest one above it that exists.
func existing(ctx context.Context, files host.Files, dir string) string {
	for dir != "/" {
		if _, err := files.Stat(ctx, dir); err == nil {
			break
		}
		dir = path.Dir(dir)
	}
	return dir
}

// Space returns how many bytes can be written to the disk under a directory, which need not exist,
// and the size of that disk.
func Space(ctx context.Context, h host.Host, dir string) (free, size int64, err error) {
	d, free, err := usage(ctx, h, dir)
	return free, d.size, err
}

// Device returns what is mounted where the directory lies.
func Device(ctx context.Context, files host.Files, dir string) string {
	data, _ := files.ReadFile(ctx, "/proc/self/mountinfo") // the name is only for a message
	return cmp.Or(mounts.Holding(mounts.Parse(string(data)), dir).Source, "device unknown")
}
