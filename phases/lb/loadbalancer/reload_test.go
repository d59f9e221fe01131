package loadbalancer_test

import (
	"slices"
	"testing"
	"time"

	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
)

// boot leaves HAProxy as a reboot does: started at that time, and without hactl's note.
func (h *balancerHost) boot(started time.Time) {
	h.t.Helper()
	if err := h.Remove(h.t.Context(), "/run/hactl/lb/haproxy.service.loaded"); err != nil {
		h.t.Fatal(err)
	}
	h.SetService("haproxy.service", host.ServiceStatus{Exists: true, Active: true, Enabled: true, Started: started})
	h.actions = nil
}

func TestReloadAfterABoot(t *testing.T) {
	first := rendered(t, "cp-1=10.0.0.11:6443")
	second := rendered(t, "cp-1=10.0.0.11:6443", "cp-2=10.0.0.12:6443")
	for name, c := range map[string]struct {
		started time.Duration // after the first file was written
		config  []byte
		reloads bool
	}{
		"StartedWithTheFile":       {time.Minute, first, false},
		"StartedBeforeTheFile":     {-time.Minute, first, true},
		"NewFileAfterAClockChange": {time.Hour, second, true},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			h.set(first)
			h.boot(time.Now().Add(c.started))
			ends, err := run(t, h.task(c.config))
			if err != nil {
				t.Fatal(err)
			}
			reloaded := slices.Contains(h.actions, host.ReloadService)
			if reloaded != c.reloads || h.served != string(c.config) {
				t.Errorf("phases %q, actions %v; HAProxy serves with\n%s", ends, h.actions, h.served)
			}
		})
	}
}

func TestSyncUnitAfterABoot(t *testing.T) {
	for name, c := range map[string]struct {
		started  time.Duration // after the unit was written
		restarts bool
	}{
		"StartedWithTheFile":   {time.Minute, false},
		"StartedBeforeTheFile": {-time.Minute, true},
	} {
		t.Run(name, func(t *testing.T) {
			m := hosttest.NewMemory()
			m.SetService(loadbalancer.SyncUnit, host.ServiceStatus{})
			unit := &loadbalancer.Unit{Host: m, After: "haproxy.service", Command: []string{"/opt/hactl", "lb", "sync", "haproxy"}}
			install := func() {
				t.Helper()
				list := []workflow.Phase[loadbalancer.Unit]{loadbalancer.SyncPhase()}
				err := workflow.Run(t.Context(), list, unit, workflow.Options{})
				if err != nil {
					t.Fatal(err)
				}
			}
			install()

			err := m.Remove(t.Context(), "/run/hactl/lb/hactl-lb-sync.service.loaded")
			if err != nil {
				t.Fatal(err)
			}
			booted := host.ServiceStatus{Exists: true, Active: true, Enabled: true, Started: time.Now().Add(c.started)}
			m.SetService(loadbalancer.SyncUnit, booted)
			var actions []host.ServiceAction
			m.HandleService(loadbalancer.SyncUnit, func(a host.ServiceAction) error {
				actions = append(actions, a)
				return nil
			})
			install()

			restarted := slices.Contains(actions, host.RestartService)
			if restarted != c.restarts {
				t.Errorf("actions %v, want a restart: %t", actions, c.restarts)
			}
		})
	}
}
