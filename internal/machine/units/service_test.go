package units_test

import (
	"context"
	"testing"

	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

// rereading counts how often a service manager rereads its files, at which it finds the unit a.service.
type rereading struct {
	host.Services
	on    *hosttest.Memory
	times int
}

func (r *rereading) Reload(ctx context.Context) error {
	r.times++
	status, err := r.Status(ctx, "a.service")
	r.on.SetService("a.service", status)
	return err
}

func (r *rereading) Enable(ctx context.Context, unit string) error {
	if status, _ := r.Status(ctx, unit); !status.Enabled {
		r.times++
	}
	return r.Services.Enable(ctx, unit)
}

func TestRestartRereadsTheUnitsOnce(t *testing.T) {
	for name, c := range map[string]struct {
		reason string
		status host.ServiceStatus
		want   int
	}{
		"New":     {"the enabling does it", host.ServiceStatus{Exists: true}, 1},
		"Killed":  {"an earlier run has enabled it, and may not have got further", host.ServiceStatus{Exists: true, Enabled: true}, 1},
		"Changed": {"it runs with earlier files", host.ServiceStatus{Exists: true, Enabled: true, Active: true}, 1},
		"Unknown": {"a unit that counts as missing cannot be enabled yet", host.ServiceStatus{}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			h := hosttest.NewMemory()
			if c.status.Exists {
				h.SetService("a.service", c.status)
			}
			s := &rereading{Services: h.Services(), on: h}
			if err := units.Restart(t.Context(), s, "a.service"); err != nil {
				t.Fatal(err)
			}
			if got, _ := s.Status(t.Context(), "a.service"); s.times != c.want || !got.Active || !got.Enabled {
				t.Errorf("%s: %d times, want %d; status %+v", c.reason, s.times, c.want, got)
			}
		})
	}
}
