package drift

import (
	"context"
	"path"
	"time"

	"github.com/hactl/hactl/internal/port/host"
)

// stopped is what the journal has for a timer that someone has stopped or disabled for good.
const stopped = "stopped"

func isTimer(name string) bool { return path.Ext(name) == ".timer" && !path.IsAbs(name) }

// KeepStopped returns a machine on which the timers whose stop was adopted seem to run, and are not
// started. Adopted is that of the node's journal.
func KeepStopped(h host.Host, adopted map[string]string) host.Host { return withStopped{h, adopted} }

type withStopped struct {
	host.Host
	adopted map[string]string
}

func (h withStopped) Services() host.Services { return stoppedTimers{h.Host.Services(), h.adopted} }

type stoppedTimers struct {
	host.Services
	adopted map[string]string
}

// staysOff is false for a timer that someone has started again since.
func (s stoppedTimers) staysOff(ctx context.Context, unit string) bool {
	if s.adopted[unit] != stopped {
		return false
	}
	status, err := s.Services.Status(ctx, unit)
	return err == nil && status.Exists && !(status.Active && status.Enabled)
}

func (s stoppedTimers) Status(ctx context.Context, unit string) (host.ServiceStatus, error) {
	if s.staysOff(ctx, unit) {
		return host.ServiceStatus{Exists: true, Active: true, Enabled: true, Started: time.Now()}, nil
	}
	return s.Services.Status(ctx, unit)
}

func (s stoppedTimers) unlessOff(ctx context.Context, unit string, do func(context.Context, string) error) error {
	if s.staysOff(ctx, unit) {
		return nil
	}
	return do(ctx, unit)
}

func (s stoppedTimers) Enable(ctx context.Context, unit string) error {
	return s.unlessOff(ctx, unit, s.Services.Enable)
}

func (s stoppedTimers) Start(ctx context.Context, unit string) error {
	return s.unlessOff(ctx, unit, s.Services.Start)
}

func (s stoppedTimers) Restart(ctx context.Context, unit string) error {
	return s.unlessOff(ctx, unit, s.Services.Restart)
}
