package repair_test

import (
	"testing"

	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/certs/autorenew"
)

func TestDefaultTimerThatWasDisabledStaysOff(t *testing.T) {
	onPlane(t, func(t *testing.T, m *machine) {
		for _, status := range []host.ServiceStatus{{}, {Active: true}} {
			m.Host.SetService(autorenew.Timer, status)
			if r, err := m.changesNothing(m.app(), m.input()); err != nil || r.Code() != 0 || len(r.Mended) > 0 {
				t.Errorf("%v: %+v", err, r)
			}
		}
		m.Host.SetService(autorenew.Timer, host.ServiceStatus{Enabled: true})
		if r := m.repair(); len(r.Mended) != 1 {
			t.Errorf("of a timer that is only stopped, this is mended:\n%s", whats(r.Mended))
		}
	})
}
