package autosnapshot

import (
	"context"
	"encoding/json"
	"errors"
	"path"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/s3"
	"github.com/hactl/hactl/internal/workflow"
)

// OutcomeFile has the Outcome of the latest run since the machine booted.
const OutcomeFile = "/run/hactl-snapshots.json"

// Outcome is how a run has ended. The command that started the service reads it.
type Outcome struct {
	Ended time.Time `json:"ended"`
	// Saved is the snapshot that the run has saved, "" if none.
	Saved string `json:"saved,omitempty"`
	// Verified says that a restore was rehearsed, and Problem what was wrong.
	Verified bool     `json:"verified,omitempty"`
	Problem  string   `json:"problem,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	// Failure is nil unless the run has failed, with the exit code Code.
	Failure *faults.Finding `json:"failure,omitempty"`
	Code    faults.Code     `json:"code,omitempty"`
}

// Phase writes the outcome to OutcomeFile.
func (o Outcome) Phase() workflow.Phase[units.Machine] {
	return workflow.Phase[units.Machine]{
		Name: "outcome", Title: "record the result", Writes: []string{OutcomeFile},
		Apply: func(ctx context.Context, m *units.Machine) error {
			data, err := json.Marshal(o)
			if err != nil {
				return err
			}
			return m.Host.WriteFile(ctx, OutcomeFile, data, 0o600)
		},
	}
}

// ReadOutcome returns the outcome of the latest run.
func ReadOutcome(ctx context.Context, files host.Files) (o Outcome, err error) {
	data, err := files.ReadFile(ctx, OutcomeFile)
	if err == nil {
		err = json.Unmarshal(data, &o)
	}
	return o, err
}

// WritablePhase tries to write to a local directory of snapshots. A run does so even if it
// is not this node's turn, so that a fault shows before the node is needed.
func WritablePhase(dir, node string) workflow.Phase[units.Machine] {
	return workflow.Phase[units.Machine]{
		Name: "directory", Title: "check that snapshots can be written",
		Apply: func(ctx context.Context, m *units.Machine) error {
			if s3.IsObject(dir) { // with object lock, a probe would stay in the bucket
				return nil
			}
			probe := path.Join(dir, "."+node+".probe")
			err := m.Host.WriteFile(ctx, probe, nil, 0o600)
			if errors.Is(err, syscall.ENOSPC) { // the run removes old snapshots first
				return nil
			}
			if err != nil {
				return faults.CodeFailed.Fault("cannot write snapshots to "+dir, err,
					"check that the directory exists and is mounted read-write: findmnt -T "+dir,
					"or choose another one: hactl etcd snapshot schedule enable --directory DIR")
			}
			_ = m.Host.Remove(ctx, probe) // append-only storage keeps it
			return nil
		},
	}
}
