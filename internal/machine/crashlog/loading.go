package crashlog

import (
	"context"
	"fmt"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/internal/port/host"
)

const (
	// smallDatabase is loaded at once. Even the file of an empty one has 16 MiB.
	smallDatabase = 32 << 20
	// loadStep is how many bytes count as progress. An idle etcd also grows a little.
	loadStep = 8 << 20
	// loadPasses bounds how often a starting etcd reads its database, so that every wait ends.
	loadPasses = 4
	// loadPause is how long a loading etcd may show no progress.
	loadPause = 30 * time.Second
)

// Loading follows this machine's etcd while it receives a database and reads it. etcd answers
// nothing in that time, so only its files and its process show progress. An attempt that starts
// over is no progress until it gets further. The methods are safe for concurrent use.
type Loading struct {
	files host.Files
	dir   string

	mu           sync.Mutex
	stored, read int64 // the most so far, in bytes
	advanced     time.Time
}

// NewLoading returns a Loading for the member with this data directory.
func NewLoading(files host.Files, dataDir string) *Loading {
	return &Loading{files: files, dir: path.Join(dataDir, "member", "snap")}
}

// Progress is for wait.Condition. It returns "" for a small database.
func (l *Loading) Progress(ctx context.Context) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	stored := l.largestFile(ctx)
	if stored < smallDatabase {
		return ""
	}
	read := min(l.bytesRead(ctx), loadPasses*stored)
	if stored >= l.stored+loadStep || read >= l.read+loadStep {
		l.stored, l.read, l.advanced = max(l.stored, stored), max(l.read, read), time.Now()
	}
	return fmt.Sprintf("etcd has %d MiB on disk and has loaded %d MiB", l.stored>>20, l.read>>20)
}

// Active reports whether Progress has advanced lately. An API server exits again and again
// in that time, without being broken.
func (l *Loading) Active() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Since(l.advanced) < loadPause
}

// largestFile returns the size of the database, or of the one that is arriving.
func (l *Loading) largestFile(ctx context.Context) (size int64) {
	dir, _ := l.files.Stat(ctx, l.dir) // etcd makes it
	for _, name := range dir.Names {
		info, _ := l.files.Stat(ctx, path.Join(l.dir, name))
		size = max(size, info.Size)
	}
	return size
}

// bytesRead returns how much an etcd process has taken into memory or, if that is too small for
// the database, has read from the disk (proc_pid_status(5), proc_pid_io(5)).
func (l *Loading) bytesRead(ctx context.Context) (most int64) {
	number := func(pid, file, field string) (n int64) {
		data, _ := l.files.ReadFile(ctx, path.Join("/proc", pid, file)) // it may have exited
		_, rest, _ := strings.Cut(string(data), field)
		_, _ = fmt.Sscan(rest, &n)
		return n
	}
	all, _ := l.files.Stat(ctx, "/proc")
	for _, pid := range all.Names {
		if name, _ := l.files.ReadFile(ctx, path.Join("/proc", pid, "comm")); string(name) == "etcd\n" {
			most = max(most, number(pid, "status", "VmHWM:")<<10, number(pid, "io", "read_bytes:"))
		}
	}
	return most
}
