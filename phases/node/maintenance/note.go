package maintenance

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
)

// Note is the content of state.MaintenanceFile.
type Note struct {
	// BootID is that of the boot in which it was written.
	BootID string `json:"bootID"`
	// NotReady says that the Node was not Ready before, so the resume does not wait for that.
	NotReady bool `json:"notReady,omitempty"`
	// Stopped says that services may have been stopped.
	Stopped bool `json:"stopped,omitempty"`
	// By says who has taken the machine out of service. The notes of earlier releases lack it.
	By Cause `json:"by,omitempty"`
	// Scheduled is when the reboot was requested.
	Scheduled time.Time `json:"scheduled,omitzero"`
}

// Cause is why a machine is out of service.
type Cause string

// The causes.
const (
	Maintenance Cause = "maintenance"
	Recovery    Cause = "recovery"
)

// MayBeOfRecovery is false only if the note says that no recovery has stopped the machine.
func (n Note) MayBeOfRecovery() bool { return n.By != Maintenance }

// ReadNote returns the zero Note if there is none.
func ReadNote(ctx context.Context, files host.Files) (n Note, err error) {
	data, err := nodefiles.ReadIfExists(ctx, files, state.MaintenanceFile)
	if err != nil || data == nil {
		return n, err
	}
	if err := json.Unmarshal(data, &n); err != nil {
		return Note{}, faults.CodeFailed.Fault(state.MaintenanceFile+" is damaged", err).With(
			faults.Here.Run("put the host back into service", "hactl node resume"))
	}
	return n, nil
}

// readNote takes a note that is damaged for one that says nothing, so that a resume can end it.
func (t *Task) readNote(ctx context.Context) (Note, error) {
	n, err := ReadNote(ctx, t.Host)
	if _, damaged := errors.AsType[*faults.Fault](err); damaged {
		return Note{}, nil
	}
	return n, err
}

// note records that the machine is out of service. Only the first note looks at the Node: later,
// it may not be Ready because of the maintenance.
func (t *Task) note(ctx context.Context, change func(*Note)) error {
	n, err := t.readNote(ctx)
	if err != nil {
		return err
	}
	if n.BootID == "" {
		n.NotReady = t.notReady(ctx)
		n.By = Maintenance
	}
	if t.ForRecovery {
		n.By = Recovery
	}
	n = Note{BootID: t.BootID, NotReady: n.NotReady, By: n.By, Stopped: n.Stopped && n.BootID == t.BootID}
	change(&n)
	data, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return t.Host.WriteFile(ctx, state.MaintenanceFile, data, 0o600)
}
