package bootstrap_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/certs/autorenew"
)

func refuseTimer(w *apptest.World) {
	w.Host.HandleService(autorenew.Timer, func(a host.ServiceAction) error {
		if a == host.RestartService {
			return errors.New("the disk is full")
		}
		return nil
	})
}

func TestInitAndTheRenewalTimer(t *testing.T) {
	for name, c := range map[string]struct {
		choice config.Switch
		before func(*apptest.World)
		fails  bool
		want   nodeinfo.DefaultState
	}{
		"Default":      {want: nodeinfo.DefaultPresent},
		"Off":          {choice: config.Off, want: nodeinfo.DefaultMissing},
		"DefaultFails": {before: refuseTimer, want: nodeinfo.DefaultFailed},
		"AskedFails":   {choice: config.On, before: refuseTimer, fails: true, want: nodeinfo.DefaultFailed},
		"Declined": {
			before: func(w *apptest.World) { w.File(defaults.Renewal.DeclinedFile(), "", 0o644) },
			want:   nodeinfo.DefaultDeclined,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewWorld(t)
				if c.before != nil {
					c.before(w)
				}
				in := apptest.Input()
				in.Config.Cluster.RenewCertificates = c.choice
				if _, _, err := w.Init(t.Context(), in, nil); (err != nil) != c.fails {
					t.Fatalf("init returns %v", app.Explain(err))
				}
				if got := autorenew.State(t.Context(), w.Host, config.DefaultCertsDir); got != c.want {
					t.Errorf("the timer is %q, want %q", got, c.want)
				}
			})
		})
	}
}
