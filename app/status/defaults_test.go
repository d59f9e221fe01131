package status

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/health"
)

func TestDisabledTimerIsAProblemOnlyIfTheConfigurationAsksForIt(t *testing.T) {
	for choice, want := range map[config.Switch]int{config.Unset: 0, config.On: 1} {
		synctest.Test(t, func(t *testing.T) {
			w, in := apptest.NewWorld(t), apptest.Input()
			in.Config.Cluster.RenewCertificates = choice
			w.Must(in)
			x := &session{m: app.NewMachine(w.Ports(), false)}
			w.Host.SetService(defaults.Renewal.Timer, host.ServiceStatus{})
			w.Host.SetService(defaults.Snapshots.Timer, host.ServiceStatus{})
			s := &health.Status{Report: &health.Report{}, Findings: x.wantedServices(t.Context()).Findings()}
			x.limit = time.Second
			renewal := x.renewalCheck()
			renewal.readObjects(t.Context(), w.API)
			renewal.report(t.Context(), s)
			if len(s.Findings) != want {
				t.Errorf("with %v: %+v", choice, s.Findings)
			}
		})
	}
}
