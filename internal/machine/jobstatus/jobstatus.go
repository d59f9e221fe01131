// Package jobstatus lets a service of hactl say that it keeps failing at its job, which systemd cannot
// see as long as the process runs. The record is in the service's private /tmp: the sandbox lets every
// service write there, no other user reaches it, and systemd removes it when the process ends.
package jobstatus

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	// File is the record, as the service sees it.
	File = "/tmp/hactl-failing.json"
	// patience is how long a job must have failed, without a success in between, before that counts.
	patience = time.Minute
	// mostText and mostRecord are the limits, in bytes, of an error's text and of the record.
	mostText   = 500
	mostRecord = 8 << 10
)

// Failure describes the failed attempts of a service since its last success.
type Failure struct {
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
	// Error is the text of the last attempt's error.
	Error string `json:"error"`
}

// Files is what a service needs to keep its record.
type Files interface {
	ReadFile(ctx context.Context, path string) ([]byte, error)
	WriteFile(ctx context.Context, path string, data []byte, perm fs.FileMode) error
	Remove(ctx context.Context, path string) error
}

type tracker struct {
	files Files
	now   func() time.Time

	mu    sync.Mutex
	first time.Time // zero after a success
}

type trackerKey struct{}

// Track returns a context in which Note keeps the record of the unit. If this process is not that
// unit's, as when a user runs the command in a shell, Note does nothing.
func Track(ctx context.Context, files Files, unit string, now func() time.Time) context.Context {
	groups, _ := files.ReadFile(ctx, "/proc/self/cgroup")
	if !strings.Contains(string(groups), "/"+unit+"\n") {
		return ctx
	}
	return context.WithValue(ctx, trackerKey{}, &tracker{files: files, now: now})
}

// Note records the outcome of one attempt; nil is a success. A record that cannot be written is left
// out, because the job matters more.
func Note(ctx context.Context, outcome error) {
	t, tracked := ctx.Value(trackerKey{}).(*tracker)
	if !tracked || ctx.Err() != nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if outcome == nil {
		if !t.first.IsZero() && t.files.Remove(ctx, File) == nil {
			t.first = time.Time{}
		}
		return
	}
	now := t.now()
	if t.first.IsZero() {
		t.first = now
	}
	text := outcome.Error()
	data, _ := json.Marshal(Failure{First: t.first, Last: now, Error: text[:min(len(text), mostText)]}) // these types always encode
	_ = t.files.WriteFile(ctx, File, data, 0o600)
}

// Machine is what another process needs to read a service's record.
type Machine interface {
	ReadHead(ctx context.Context, path string, most int) ([]byte, error)
	Probe(ctx context.Context, argv ...string) ([]byte, error)
}

// Read returns the failure of a running unit whose job has failed for a minute or longer. It returns nil
// for all other units, and if the record cannot be read.
func Read(ctx context.Context, m Machine, unit string) *Failure {
	out, _ := m.Probe(ctx, "systemctl", "show", "--property=MainPID", "--value", unit)
	pid, _ := strconv.Atoi(strings.TrimSpace(string(out)))
	if pid == 0 {
		return nil
	}
	data, _ := m.ReadHead(ctx, fmt.Sprintf("/proc/%d/root%s", pid, File), mostRecord)
	var f Failure
	if json.Unmarshal(data, &f) != nil || f.Last.Sub(f.First) < patience {
		return nil
	}
	return &f
}
