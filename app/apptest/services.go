package apptest

import (
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/port/host"
)

// UpdateServices makes the timers of init run a copy of hactl, as on a real machine.
func (w *World) UpdateServices() {
	const installed = "/usr/local/bin/hactl"
	w.File(installed, "hactl", 0o755)
	w.File("/proc/self/exe", "hactl", 0o755)
	w.Host.Handle("readlink", func([]string) ([]byte, error) { return []byte(installed + "\n"), nil })
	w.Host.Handle(units.Program, func([]string) ([]byte, error) { return nil, nil })
	w.Host.SetService("hactl-update.path", host.ServiceStatus{})
	ports := w.Ports()
	ports.Host = w.Host
	if err := ports.RunOnServices(w.T.Context(), units.UpdatePhase(), Silent); err != nil {
		w.T.Fatal(err)
	}
	for _, d := range []defaults.Default{defaults.Renewal, defaults.Snapshots} { // by this world's clock
		if status, _ := w.Host.Services().Status(w.T.Context(), d.Timer); status.Active {
			status.Started = w.Now()
			w.Host.SetService(d.Timer, status)
		}
	}
}
