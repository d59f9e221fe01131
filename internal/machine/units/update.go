package units

import (
	"bytes"
	"context"
	"fmt"

	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// Machine is the input of the phases of this package.
type Machine struct{ Host host.Host }

// UpdatePhase makes the services of this machine run the hactl that runs now: it copies the
// binary, migrates units that run another file, and restarts what is out of date. Services
// that are stopped stay so.
func UpdatePhase() workflow.Phase[Machine] {
	return workflow.Phase[Machine]{
		Name: "services", Title: "update hactl's services", Writes: []string{Program, Dir + updatePath},
		Apply: func(ctx context.Context, m *Machine) error { return update(ctx, m.Host) },
	}
}

// update changes only what differs. After an interruption, it continues.
func update(ctx context.Context, h host.Host) error {
	if _, dry := h.(*host.Overlay); dry { // it would hold the binary in memory, and print it
		workflow.Report(ctx, "the service runs a copy of hactl: "+Program)
		return h.Mkdir(ctx, programDir, 0o755)
	}
	source, err := startedFrom(ctx, h)
	if err != nil {
		return err
	}
	if source != Program { // a service must not undo an update that came while it ran
		if err := installFrom(ctx, h, source); err != nil {
			return err
		}
	}
	list, err := ListOwn(ctx, h)
	if err != nil {
		return err
	}
	for _, o := range list {
		if err := o.update(ctx, h); err != nil {
			return fmt.Errorf("update %s: %w", o.Name, err)
		}
	}
	return nil
}

// installFrom copies the running hactl, and watches its file if only root can replace it.
func installFrom(ctx context.Context, h host.Host, source string) error {
	unsafe := RootOnly(ctx, h, source)
	if !ProgramIsCurrent(ctx, h) {
		if err := copyProgram(ctx, h); err != nil {
			return err
		}
		if unsafe != nil {
			workflow.Warn(ctx, fmt.Sprintf("services run a copy of %s and will not follow its updates, because %s; "+
				"after an update, run: hactl services update", source, unsafe))
		}
	}
	if unsafe != nil {
		return nil
	}
	return watch(ctx, h, source)
}

func (o Own) update(ctx context.Context, h host.Host) error {
	if o.Program != Program {
		if err := h.WriteFile(ctx, Dir+o.Name, migrate(o.Name, o.data, Program), 0o644); err != nil {
			return err
		}
		if err := h.Services().Reload(ctx); err != nil {
			return err
		}
	}
	if err := o.migrateTimer(ctx, h); err != nil {
		return err
	}
	if stale, err := o.isStale(ctx, h); err != nil || !stale {
		return err
	}
	workflow.Report(ctx, "restart "+o.activeUnit())
	if err := h.Services().Reload(ctx); err != nil {
		return err
	}
	return h.Services().Restart(ctx, o.activeUnit())
}

func (o Own) migrateTimer(ctx context.Context, h host.Host) error {
	if o.Trigger != certsTimer {
		return nil
	}
	timer, err := nodefiles.ReadIfExists(ctx, h, Dir+certsTimer)
	if shortened := shortenJitter(timer); err == nil && !bytes.Equal(shortened, timer) {
		return h.WriteFile(ctx, Dir+certsTimer, shortened, 0o644)
	}
	return err
}

// isStale reports whether the service, or its timer, has been active since before its files
// were written.
func (o Own) isStale(ctx context.Context, h host.Host) (bool, error) {
	status, err := h.Services().Status(ctx, o.activeUnit())
	if err != nil || !status.Active {
		return false, err
	}
	files := []string{Dir + o.Name}
	if o.Trigger == "" {
		files = append(files, Program)
	}
	if o.Trigger == certsTimer && nodefiles.Any(ctx, h, Dir+certsTimer) {
		files = append(files, Dir+certsTimer)
	}
	for _, f := range files {
		if info, err := h.Stat(ctx, f); err != nil || status.Started.Before(info.Changed) {
			return err == nil, err
		}
	}
	return false, nil
}
