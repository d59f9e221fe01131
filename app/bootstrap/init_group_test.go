package bootstrap_test

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
)

func TestInitJudgesAVirtualAddressOutsideTheNetworkFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := apptest.NewBalanced(apptest.NewWorld(t), "10.0.0.11")
		var warnings string
		run := func(device string, prepare *bootstrap.Sources) error {
			in := apptest.BalancedInput()
			in.Config.DryRun = prepare == nil
			in.Config.Cluster.ControlPlaneEndpoint.Host = "10.0.9.100"
			in.Config.Cluster.LoadBalancer.VirtualIP = netip.MustParseAddr("10.0.9.100")
			in.Config.Cluster.LoadBalancer.Bits = 24
			in.Config.Cluster.LoadBalancer.Interface = device
			in.Prepare = prepare
			_, err := bootstrap.Init(t.Context(), &app.App{Ports: b.With(b.Ports())}, in, func(string) {}, func(e workflow.Event) { warnings += e.Reason })
			return err
		}
		x := app.Explain(run("", &bootstrap.Sources{}))
		if x.Code != faults.CodePreflight || !strings.Contains(x.String(), "it has only 10.0.0.0/24") || b.Changes.Load() > 0 {
			t.Errorf("after %d changes: %s", b.Changes.Load(), x)
		}
		if err := run("eth0", nil); err != nil || !strings.Contains(warnings, "only if your network routes it there") {
			t.Errorf("with an interface: %v; %s", err, warnings)
		}
	})
}
