package loadbalancer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

// pending describes a replacement that is not verified yet. It
// is on the disk, so that also a later run can take the replacement back. Package replace cannot keep it:
// the sandbox of the service that follows the cluster cannot write that package's records.
type pending struct {
	// Old is where the file before is kept, "" if there was none.
	Old string `json:"old"`
	// Active says that the program ran before.
	Active bool `json:"active"`
	// damaged says that the record cannot be read, or that its copy is lost.
	damaged bool
}

func (t *Task) pendingFile() string { return stateDir + "/" + string(t.Program) + state.BalancerSuffix }

// stateDir is where hactl keeps what it must know after a reboot.
const stateDir = "/var/lib/hactl/lb"

// pending returns nil if nothing is.
func (t *Task) pending(ctx context.Context) (*pending, error) {
	data, err := nodefiles.ReadIfExists(ctx, t.Host, t.pendingFile())
	if err != nil {
		return nil, fmt.Errorf("read what to roll back: %w", err)
	}
	if data == nil {
		return nil, nil
	}
	var record struct {
		Old    *string `json:"old"`
		Active *bool   `json:"active"`
	}
	if json.Unmarshal(data, &record) != nil || record.Old == nil || record.Active == nil {
		return &pending{damaged: true}, nil
	}
	p := &pending{Old: *record.Old, Active: *record.Active}
	if p.Old == "" {
		return p, nil
	}
	kept, err := nodefiles.ReadIfExists(ctx, t.Host, p.Old)
	emptied := p.Active && len(kept) == 0 // no program runs with an empty file
	p.damaged = kept == nil || emptied
	return p, err
}

// commit deletes the record of what would be rolled back.
func (t *Task) commit(ctx context.Context) error { return t.Host.Remove(ctx, t.pendingFile()) }

// rollBack brings the old file back, and the program to it. Without a
// replacement that is pending there is nothing to do, so it may run again.
func rollBack(ctx context.Context, t *Task) error {
	p, err := t.pending(ctx)
	if err != nil || p == nil {
		return err
	}
	if p.damaged {
		workflow.Warn(ctx, t.Program.File()+" stays as it is, because "+t.pendingFile()+" leads to no usable copy")
		return t.commit(ctx)
	}
	edited, err := t.editedSince(ctx, p)
	if err != nil {
		return err
	}
	if edited {
		workflow.Warn(ctx, t.Program.File()+" was edited meanwhile, and stays as it is")
		return t.commit(ctx)
	}
	if err := t.restore(ctx, p.Old); err != nil {
		return err
	}
	// What runs is now to be what is in the file.
	s := t.Host.Services()
	if p.Active {
		err = t.loadPrevious(ctx)
	} else if err = s.Stop(ctx, t.Program.Unit()); err != nil {
		var none *host.UnitError
		if errors.As(err, &none) {
			err = nil
		}
	}
	return errors.Join(err, t.Host.Remove(ctx, loadedFile(t.Program.Unit())), t.commit(ctx))
}

// loadPrevious makes the program read the file that a rollback has brought back, and fails if it does not.
func (t *Task) loadPrevious(ctx context.Context) error {
	before := t.workers(ctx)
	err := reloadOrStart(ctx, t.Host.Services(), t.Program.Unit())
	if err != nil || t.DryRun {
		return err
	}
	// Only the workers count, because the unit's status may still be about the reload that has failed.
	reloaded := wait.Condition{What: string(t.Program) + " has new workers", Check: func(ctx context.Context) (bool, string, error) {
		return len(before) == 0 || t.hasNewWorker(ctx, before), "", nil
	}}
	if wait.For(ctx, takeUpLimit, reloaded) != nil || t.alive(ctx) != nil {
		return faults.CodeFailed.Fault(t.Program.File()+" is back, but "+string(t.Program)+" has not loaded it", ctx.Err()).With(
			faults.Here.Run("see why", "journalctl -u "+t.Program.Unit()+" -n 50"))
	}
	return nil
}

// editedSince reports whether the file has a content that is neither hactl's nor the one that a replacement has kept.
func (t *Task) editedSince(ctx context.Context, p *pending) (bool, error) {
	f, err := t.readFile(ctx)
	if err != nil || !f.mustKeep() || bytes.Equal(f.data, t.Config) {
		return false, err
	}
	if p.Old == "" {
		return true, nil
	}
	kept, err := nodefiles.ReadIfExists(ctx, t.Host, p.Old)
	return !bytes.Equal(f.data, kept), err
}

// restore puts the copy, "" for no file, in place.
func (t *Task) restore(ctx context.Context, old string) error {
	if old == "" {
		return t.Host.Remove(ctx, t.Program.File())
	}
	data, err := t.Host.ReadFile(ctx, old)
	if err != nil {
		return err
	}
	return t.Host.WriteFile(ctx, t.Program.File(), data, perm)
}
