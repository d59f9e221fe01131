package loadbalancer

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// reloadPhase makes the program run with its file: started if it did not
// run, reloaded without the end of a connection if it did, and started at
// every boot.
func reloadPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name:    "reload",
		Title:   "start or reload without dropping connections",
		Writes:  []string{"the program's unit: enabled, running"},
		Observe: observeReload,
		Apply:   applyReload,
		Undo:    rollBack,
	}
}

func observeReload(ctx context.Context, t *Task) (workflow.State, error) {
	state, err := running(ctx, t.Host, t.Program.Unit(), t.Config)
	if err != nil || state == workflow.Done {
		return state, err
	}
	return workflow.DoneIf(t.startedWithConfig(ctx))
}

// startedWithConfig reports whether the program has read the configuration without hactl's help,
// as it does at a boot. A replacement that is pending rules that out, whatever the clock says.
func (t *Task) startedWithConfig(ctx context.Context) (bool, error) {
	status, err := t.Host.Services().Status(ctx, t.Program.Unit())
	if err != nil || !status.Active || !status.Enabled {
		return false, err
	}
	noted, err := nodefiles.ReadIfExists(ctx, t.Host, loadedFile(t.Program.Unit()))
	if err != nil || noted != nil {
		return false, err
	}
	replacement, err := t.pending(ctx)
	if err != nil || replacement != nil {
		return false, err
	}
	content, err := nodefiles.ReadIfExists(ctx, t.Host, t.Program.File())
	if err != nil || !bytes.Equal(content, t.Config) {
		return false, err
	}
	info, err := t.Host.Stat(ctx, t.Program.File())
	return err == nil && info.Changed.Before(status.Started), err
}

func applyReload(ctx context.Context, t *Task) error {
	s := t.Host.Services()
	if err := s.Enable(ctx, t.Program.Unit()); err != nil {
		return err
	}
	status, err := s.Status(ctx, t.Program.Unit())
	if err != nil {
		return err
	}
	before := t.workers(ctx)
	if err := reloadOrStart(ctx, s, t.Program.Unit()); err != nil {
		return err
	}
	if status.Active && !t.DryRun {
		if err := t.waitForReload(ctx, before); err != nil {
			return err
		}
	}
	return loaded(ctx, t.Host, t.Program.Unit(), t.Config)
}

// loadedFile holds the checksum of the configuration that a unit was last
// made to read. Like what the unit has read, it does not survive a reboot.
func loadedFile(unit string) string { return "/run/hactl/lb/" + unit + ".loaded" }

func checksum(config []byte) string { return fmt.Sprintf("%x\n", sha256.Sum256(config)) }

// loaded notes that the unit has read the configuration.
func loaded(ctx context.Context, h host.Host, unit string, config []byte) error {
	return h.WriteFile(ctx, loadedFile(unit), []byte(checksum(config)), 0o644)
}

// running says whether the unit is enabled and runs with the configuration.
func running(ctx context.Context, h host.Host, unit string, config []byte) (workflow.State, error) {
	status, err := h.Services().Status(ctx, unit)
	if err != nil || !status.Active || !status.Enabled {
		return workflow.Missing, err
	}
	noted, err := nodefiles.ReadIfExists(ctx, h, loadedFile(unit))
	return workflow.DoneIf(string(noted) == checksum(config), err)
}
