//go:build linux

package nodes

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// ProcessorTime returns the CPU time of all processes of the lab since its start,
// including those of nodes that were powered off or wiped since then.
func (l *Lab) ProcessorTime() (time.Duration, error) { return l.processorTime("") }

// ProcessorTime returns the CPU time of the node's processes since its boot.
func (n *Node) ProcessorTime() (time.Duration, error) { return n.lab.processorTime(n.name) }

func (l *Lab) processorTime(member string) (time.Duration, error) {
	for _, dir := range l.groups.dirs(l.name, member) {
		name := filepath.Join(dir, "cpuacct.usage")
		if l.groups.unified {
			name = filepath.Join(dir, "cpu.stat")
		}
		data, err := os.ReadFile(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return 0, err
		}
		used, err := parseUsage(data)
		if err != nil {
			return 0, fmt.Errorf("%s: %w", name, err)
		}
		return used, nil
	}
	return 0, errors.New("this machine's control groups do not count CPU time")
}

// Throttle limits the CPU time of all processes of the lab together to a share of this
// machine's, such as 0.5. With 1, there is no limit.
func (l *Lab) Throttle(share float64) error { return l.groups.throttle(l.name, share) }

// parseUsage parses cpuacct.usage of version 1, in nanoseconds, or cpu.stat of version
// 2, which has a name and microseconds. See the kernel's cgroup-v1/cpuacct.rst and
// cgroup-v2.rst.
func parseUsage(data []byte) (time.Duration, error) {
	unit := time.Nanosecond
	if rest, ok := bytes.CutPrefix(data, []byte("usage_usec ")); ok {
		data, _, _ = bytes.Cut(rest, []byte("\n"))
		unit = time.Microsecond
	}
	n, err := strconv.ParseInt(string(bytes.TrimSpace(data)), 10, 64)
	return time.Duration(n) * unit, err
}
