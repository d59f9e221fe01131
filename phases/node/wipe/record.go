// Package wipe deletes the data, keys and credentials of a control plane or an etcd host that has left a working
// cluster. The table in internal/state says what those are. It deletes no last copy, and nothing on a host whose
// removal it has not recorded.
package wipe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

// Record is the content of state.RemovalFile: what a wipe must know of the files that are gone by then.
type Record struct {
	Node string        `json:"node"`
	Role nodeinfo.Role `json:"role"`
	state.Dirs
	// LogDir has etcd's write-ahead log, "" if the log is in the data.
	LogDir string `json:"logDir,omitempty"`
	// SnapshotDirs are further directories with snapshots.
	SnapshotDirs []string `json:"snapshotDirs,omitempty"`
	Cluster      Cluster  `json:"cluster"`
	// Journal is the stamp of the node's journal when the removal began.
	Journal int64 `json:"journal,omitempty"`
	// KeysInUse names the keys for encryption at rest that another API server has shown.
	KeysInUse []string `json:"keysInUse,omitempty"`
	// KeysSaved names the keys from backups that have become last copies, and has the hashes of damaged key files.
	// They may have moved to another host since.
	KeysSaved []string `json:"keysSaved,omitempty"`
	// Copies are credentials that hactl has put where a reset takes them for the user's.
	Copies []string `json:"copies,omitempty"`
	// Spared are files that the user has sent to the host. They stay, whatever their names.
	Spared []string `json:"spared,omitempty"`
	// Foreign are the user's credentials for the cluster. They stay, and results name them.
	Foreign []nodeinfo.Kept `json:"foreign,omitempty"`

	// Servers are the URLs of the other API servers, and Kubeconfig has an administrator's credentials for them.
	// Both are empty if hactl cluster watches the others.
	Servers    []string `json:"servers,omitempty"`
	Kubeconfig []byte   `json:"kubeconfig,omitempty"`
	// Revision is what the function of that name has returned for one of them.
	Revision int64 `json:"revision,omitempty"`
}

// Cluster identifies the data that goes on without the host. What is not known is zero.
type Cluster struct {
	// EtcdID is in hexadecimal. Each recovery changes it, but a new cluster on the same hosts has the same one.
	EtcdID  string    `json:"etcdID,omitempty"`
	Created time.Time `json:"created,omitzero"`
}

// IsStale reports whether a host has a record, and has been made a node again since.
func IsStale(ctx context.Context, files host.Files) bool {
	data, err := files.ReadFile(ctx, state.RemovalFile)
	stamp := journalStamp(ctx, files)
	if err != nil || stamp == 0 {
		return false
	}
	var r Record
	return json.Unmarshal(data, &r) != nil || r.Journal != stamp
}

// journalStamp returns a number that changes whenever the journal is written, 0 without a journal. It comes from a
// clock that may have been wrong, so it says nothing about order.
func journalStamp(ctx context.Context, files host.Files) int64 {
	journal, err := files.Stat(ctx, nodefiles.JournalPath)
	if err != nil {
		return 0
	}
	return journal.Changed.UnixNano()
}

// Read returns nil if no removal has begun on the host, or if its record is stale.
func Read(ctx context.Context, files host.Files) (*Record, error) {
	data, err := nodefiles.ReadIfExists(ctx, files, state.RemovalFile)
	if err != nil {
		return nil, fmt.Errorf("read the record of this host's removal: %w", err)
	}
	if data == nil || IsStale(ctx, files) {
		return nil, nil
	}
	r := &Record{}
	if json.Unmarshal(data, r) != nil || r.Node == "" { // the parser's error could quote a key
		return nil, faults.CodeFailed.Fault(state.RemovalFile+" is damaged, or from a later hactl", nil).With(
			faults.Here.Run("to keep the data and keys that this host still has", "rm "+state.RemovalFile))
	}
	return r, nil
}

// BeginPhase records a removal. It deletes nothing. A disk that takes no record is a reason to remove a host, so
// that only sets Task.IsUnrecorded.
func BeginPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "begin-removal", Title: "note what this host has of the cluster", Writes: []string{state.RemovalFile},
		Apply: func(ctx context.Context, t *Task) error {
			err := t.writeRecord(ctx)
			if !isDiskFailure(err) {
				return err
			}
			t.IsUnrecorded = true
			workflow.Warn(ctx, "this host's removal cannot be recorded, so it may keep its data and keys: "+err.Error())
			return nil
		},
	}
}

func (t *Task) writeRecord(ctx context.Context) error {
	if err := t.saveReplacedKeys(ctx); err != nil {
		return err
	}
	t.Record.Journal = journalStamp(ctx, t.Host)
	data, err := json.Marshal(t.Record)
	if err != nil {
		return err
	}
	return t.Host.WriteFile(ctx, state.RemovalFile, data, 0o600)
}

// isDiskFailure reports whether an error comes from a disk that is full, read-only or broken.
func isDiskFailure(err error) bool {
	errno, _ := errors.AsType[syscall.Errno](err)
	return slices.Contains([]syscall.Errno{syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS, syscall.EIO}, errno)
}

// AbandonPhase ends a removal, so that no later command deletes what the host has.
func AbandonPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "abandon-removal", Title: "keep what an unfinished removal would delete", Writes: []string{state.RemovalFile},
		Apply: func(ctx context.Context, t *Task) error { return t.Host.Remove(ctx, state.RemovalFile) },
	}
}
