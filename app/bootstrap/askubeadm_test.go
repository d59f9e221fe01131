package bootstrap_test

import (
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/host"
)

// initAs runs init under the name of a program.
func initAs(w *apptest.World, program string, in bootstrap.InitInput) error {
	a := &app.App{Ports: w.Ports()}
	a.Program = program
	_, err := bootstrap.Init(w.T.Context(), a, in, func(string) {}, func(phases.Event) {})
	return err
}

func TestKubeletStartsFirst(t *testing.T) {
	for program, works := range map[string]bool{"kubeadm": true, "hactl": false} {
		synctest.Test(t, func(t *testing.T) {
			w, in, started := apptest.NewWorld(t), apptest.Input(), false
			w.Host.HandleService(config.KubeletUnit, func(a host.ServiceAction) error {
				started = started || a == host.RestartService
				return nil
			})
			in.Only = []string{"kubelet-start"}
			if err := initAs(w, program, in); (err == nil) != works || started != works {
				t.Errorf("%s: %v, started: %t", program, err, started)
			}
		})
	}
}
