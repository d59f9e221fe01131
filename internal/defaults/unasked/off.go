package unasked

import (
	"context"

	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/state"
)

// TurnedOff returns the timers that a host has by default, and that someone has disabled or masked. That is a choice, and
// no damage. A timer that is merely stopped would run again after a reboot, and is not among them.
func TurnedOff(ctx context.Context, h host.Host) (timers []string) {
	for _, d := range []defaults.Default{defaults.Renewal, defaults.Snapshots} {
		isUsersOwn := d == defaults.Snapshots && !nodefiles.Any(ctx, h, state.KeylessUnitFile)
		if isUsersOwn || State(ctx, h, d) != nodeinfo.DefaultStopped {
			continue
		}
		if status, err := h.Services().Status(ctx, d.Timer); err == nil && status.Unknown == nil && !status.Enabled {
			timers = append(timers, d.Timer)
		}
	}
	return timers
}
