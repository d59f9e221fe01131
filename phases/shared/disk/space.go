package disk

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/shared/report"
)

// EtcdLog is the space for two files of etcd's write-ahead log.
const EtcdLog = 128 << 20

// Need is space that a command takes in a directory, which need not exist.
type Need struct {
	Dir   string
	Bytes int64
}

// fileSystem identifies one. Its mount point does not: a service's sandbox mounts it many times.
type fileSystem struct {
	source string
	size   int64
}

// CheckSpace returns a fault unless all needs fit at the same time, with spare percent of each
// file system left. Purpose completes "has not enough space for". Without an answer of df, a
// full disk is noticed later.
func CheckSpace(ctx context.Context, h host.Host, purpose string, spare int64, needs ...Need) error {
	sums, dirs := map[fileSystem]int64{}, map[fileSystem][]string{}
	var fault error
	for _, n := range needs {
		d, free, err := usage(ctx, h, n.Dir)
		if err != nil {
			continue
		}
		sums[d], dirs[d] = sums[d]+n.Bytes, append(dirs[d], n.Dir)
		if kept := d.size / 100 * spare; free < sums[d]+kept {
			fault = phases.CodeFailed.Fault(
				fmt.Sprintf("the disk of %s has not enough space for %s", strings.Join(slices.Compact(slices.Clone(dirs[d])), " and "), purpose),
				shortage(free, sums[d], kept),
				"make room there; to remove old snapshots: hactl etcd snapshot prune")
		}
	}
	return fault
}

// shortage names the spare space, because it can be a thousand times what the command takes.
func shortage(free, taken, spare int64) error {
	err := fmt.Errorf("%s are free, %s are needed", report.Size(free), report.Size(taken+spare))
	if spare == 0 {
		return err
	}
	return fmt.Errorf("%w, of which %s must stay free: with less, a kubelet by default evicts pods", err, report.Size(spare))
}

func usage(ctx context.Context, h host.Host, dir string) (_ fileSystem, free int64, _ error) {
	out, err := h.Probe(ctx, "df", "-Pk", existing(ctx, h, dir))
	if err != nil {
		return fileSystem{}, 0, err
	}
	match := dfLine.FindStringSubmatch(string(out))
	if match == nil {
		return fileSystem{}, 0, fmt.Errorf("df printed %q", out)
	}
	size, err := strconv.ParseInt(match[2], 10, 64)
	if err == nil {
		free, err = strconv.ParseInt(match[3], 10, 64)
	}
	return fileSystem{match[1], size << 10}, free << 10, err
}

// dfLine matches the source, the size and the free space of a file system.
var dfLine = regexp.MustCompile(`(\S+) +(\d+) +\d+ +(\d+) +\d+% `)
