package units

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/hactl/hactl/config/cmdline"
	"github.com/hactl/hactl/internal/port/host"
)

// Start writes the unit file, enables the unit and restarts it. It returns
// when the service manager reports that the unit is started.
func Start(ctx context.Context, h host.Host, file string, data []byte) error {
	if err := writeUnit(ctx, h, file, data); err != nil {
		return err
	}
	return Restart(ctx, h.Services(), path.Base(file))
}

// writeUnit writes a unit file. If the unit runs Program, that is brought up to date first:
// an older copy may not know the flags.
func writeUnit(ctx context.Context, h host.Host, file string, data []byte) error {
	if command := cmdline.OfUnit(data); len(command) > 0 && command[0] == Program {
		if err := update(ctx, h); err != nil {
			return err
		}
	}
	// Only update migrates a unit. Here, diff would take that for a manual change.
	if have, err := h.ReadFile(ctx, file); err == nil && equivalent(have, host.Content{Path: file, Data: data}) {
		data = have
	}
	if err := h.WriteFile(ctx, file, data, 0o644); err != nil {
		return fmt.Errorf("write the unit %s: %w", path.Base(file), err)
	}
	return nil
}

// Runs reports whether the files have this content, and the unit is enabled and has started since
// they have it: a run that is killed in Start leaves a unit that works as before.
func Runs(ctx context.Context, h host.Host, unit string, files ...host.Content) (bool, error) {
	status, err := h.Services().Status(ctx, unit)
	if err != nil || !status.Active || !status.Enabled {
		return false, err
	}
	for _, f := range files {
		have, err := h.ReadFile(ctx, f.Path)
		if errors.Is(err, fs.ErrNotExist) {
			return false, nil
		}
		if err != nil || !equivalent(have, f) {
			return false, err
		}
		if info, err := h.Stat(ctx, f.Path); err != nil || status.Started.Before(info.Changed) {
			return false, err
		}
	}
	return true, nil
}

// Restart makes the service manager reread unit files, enables the unit and
// restarts it. It returns when the service manager reports that the unit is
// started.
func Restart(ctx context.Context, s host.Services, unit string) error {
	if err := Enable(ctx, s, unit); err != nil {
		return err
	}
	return s.Restart(ctx, unit)
}

// Enable enables a unit whose files may have changed, and makes the service manager reread all unit files.
// That is slow, so it leaves it to the enabling where it can.
func Enable(ctx context.Context, s host.Services, unit string) error {
	status, err := s.Status(ctx, unit)
	if err != nil {
		return err
	}
	// systemd finds a new unit by itself, unless another unit has named it while it was missing.
	if !status.Exists || status.Enabled {
		if err := s.Reload(ctx); err != nil {
			return err
		}
	}
	return s.Enable(ctx, unit)
}

// Remove stops the unit, if it exists, and removes its file and the link that
// enables it. Program is removed with the last service.
func Remove(ctx context.Context, h host.Host, file string) error {
	if err := removeUnit(ctx, h, file); err != nil || !programUnused(ctx, h) {
		return err
	}
	return removeProgram(ctx, h)
}

func removeUnit(ctx context.Context, h host.Host, file string) error {
	s, unit := h.Services(), path.Base(file)
	status, err := s.Status(ctx, unit)
	if err != nil {
		return err
	}
	if status.Exists {
		if err := s.Stop(ctx, unit); err != nil {
			return err
		}
		clearFailure(ctx, h, unit)
	}
	link := path.Join(path.Dir(file), "multi-user.target.wants", unit)
	if path.Ext(unit) == ".timer" {
		link = path.Join(path.Dir(file), "timers.target.wants", unit)
	}
	for _, f := range []string{link, file} {
		if err := h.Remove(ctx, f); err != nil {
			return err
		}
	}
	return s.Reload(ctx)
}
