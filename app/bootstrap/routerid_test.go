package bootstrap_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
)

// An earlier hactl gave 51 to a cluster whose configuration had no ID.
func TestInitKeepsTheRouterID(t *testing.T) {
	for name, change := range map[string]func(*bootstrap.InitInput){
		"Again":         func(*bootstrap.InitInput) {},
		"PhaseWithFile": func(in *bootstrap.InitInput) { in.Only = []string{"load-balancer"} },
		"PhaseWithFlag": func(in *bootstrap.InitInput) {
			in.Only, in.SetFlags = []string{"load-balancer"}, []string{"virtual-ip"}
		},
	} {
		for _, skipped := range [][]string{nil, {"load-balancer"}} { // without Keepalived, the journal has the ID
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b := apptest.NewBalanced(apptest.NewWorld(t), "10.0.0.11")
					old := apptest.BalancedInput()
					old.Config.Cluster.LoadBalancer.RouterID = 51
					old.Skip = skipped
					b.MustInit(old)
					in := apptest.BalancedInput()
					change(&in)
					b.MustInit(in)
					if file := b.Text(t, apptest.KeepalivedFile); !strings.Contains(file, "virtual_router_id 51\n") {
						t.Errorf("the ID has changed:\n%s", file)
					}
				})
			})
		}
	}
}
