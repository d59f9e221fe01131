package bootstrap_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/discovery"
)

// initAs runs init under the name of a program.
func initAs(w *apptest.World, program string, in bootstrap.InitInput) error {
	a := &app.App{Ports: w.Ports()}
	a.Program = program
	_, err := bootstrap.Init(w.T.Context(), a, in, func(string) {}, func(workflow.Event) {})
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

// kubeadmsToken has signed the cluster-info of kubeadm's dry run. It is not the token in its manual.
const kubeadmsToken = "abcdef.abcdef0123456789"

func TestJoinWithoutCluster(t *testing.T) {
	for name, c := range map[string]struct {
		program       string
		dryRun, works bool
	}{
		"KubeadmDryRun":  {"kubeadm", true, true},
		"KubeadmRealRun": {"kubeadm", false, false},
		"HactlDryRun":    {"hactl", true, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, in, said := apptest.NewWorld(t), apptest.Worker(), ""
			a := &app.App{Ports: w.Ports()}
			a.Program, in.Config.DryRun = c.program, c.dryRun
			in.Config.Discovery.Token.Token = kubeadmsToken
			a.Discovery = func(context.Context, *discovery.Task) (*discovery.Found, error) { return nil, apptest.RefusedDial() }
			_, err := bootstrap.Join(t.Context(), a, in, func(string) {}, func(e workflow.Event) { said += e.Reason })
			if (err == nil) != c.works || strings.Contains(said, "example cluster") != c.works {
				t.Errorf("%s: %v; events: %s", name, err, said)
			}
		})
	}
}

func TestControlPlaneWithoutCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, in := apptest.NewWorld(t), apptest.Plane()
		a := &app.App{Ports: w.Ports()}
		a.Program, in.Config.DryRun = "kubeadm", true
		in.Config.Discovery.Token.Token = kubeadmsToken
		r, err := bootstrap.Join(t.Context(), a, in, func(string) {}, apptest.Silent)
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if !strings.Contains(fmt.Sprint(r.DryRun.Machine), "example=https://192.0.2.1:2380") || w.Changes.Load() != 0 {
			t.Errorf("want an etcd manifest, and no change: %+v", r.DryRun.Machine)
		}
	})
}
