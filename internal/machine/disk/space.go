package disk

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/report"
)

// EtcdLog is the space for two files of etcd's write-ahead log.
const EtcdLog = 128 << 20

// Need is space that a command takes in a directory, which need not exist.
type Need struct {
	Dir   string
	Bytes int64
	// Spare is how many bytes of its file system must stay free.
	Spare int64
}

// Shortage is the cause in a fault of CheckSpace. Its numbers are bytes.
type Shortage struct {
	// Dirs are the directories on this file system that need space.
	Dirs               []string
	free, taken, spare int64
}

// Missing returns how many more bytes must be free.
func (s *Shortage) Missing() int64 { return s.taken + s.spare - s.free }

// Error names the spare space, because it can be a thousand times what the command takes.
func (s *Shortage) Error() string {
	text := fmt.Sprintf("%s are free, %s are needed", report.Size(s.free), report.Size(s.taken+s.spare))
	if s.spare == 0 {
		return text
	}
	return fmt.Sprintf("%s, of which %s must stay free, so that no kubelet evicts pods and etcd can grow", text, report.Size(s.spare))
}

// fileSystem identifies one. Its mount point does not: a service's sandbox mounts it many times.
type fileSystem struct {
	source string
	size   int64
}

// CheckSpace returns a fault with a *Shortage unless all needs fit at the same time, with spare percent of each
// file system left. Purpose completes "has not enough space for". Without an answer of df, a
// full disk is noticed later.
func CheckSpace(ctx context.Context, h host.Host, purpose string, spare int64, needs ...Need) error {
	sums := map[fileSystem]Shortage{}
	var fault error
	for _, n := range needs {
		d, free, err := usage(ctx, h, n.Dir)
		if err != nil {
			continue
		}
		s := sums[d]
		s.Dirs = slices.Compact(append(slices.Clone(s.Dirs), n.Dir))
		s.free = free
		s.taken += n.Bytes
		s.spare = max(s.spare, n.Spare, d.size/100*spare)
		sums[d] = s
		if s.Missing() > 0 {
			fault = faults.CodeFailed.Fault(fmt.Sprintf("the disk of %s has not enough space for %s", strings.Join(s.Dirs, " and "), purpose), &s,
				"make room there; to remove old snapshots: hactl etcd snapshot prune")
		}
	}
	return fault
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
