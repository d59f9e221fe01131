package lb

import (
	"strings"
	"testing"
	"testing/synctest"

	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/lb/localbalancer"
)

// TestBalancerNeeded: where kube-proxy uses the local balancer of a worker, that can be neither
// removed nor moved to another port, even if the API server is slow to say so.
func TestBalancerNeeded(t *testing.T) {
	for name, in := range map[string]AgentInput{"Remove": {Remove: true}, "Port": {Port: 7443}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				init := apptest.Input()
				init.Config.Cluster.APIBalancer = config.LocalBalancer
				w := apptest.NewMachineOf(apptest.NewJoinWorldOf(t, init).First, "worker-1", "10.0.0.21")
				w.File(apptest.KubeletConf, apptest.KubeconfigText(t, apptest.KubeconfigOf("https://127.0.0.1:6443", []byte("ca"), &api.AuthInfo{Token: "t"})), 0o600)
				w.File("/etc/systemd/system/"+localbalancer.Unit, "[Service]\nExecStart=/usr/bin/hactl lb agent run --bind-port=6443 --endpoint=lb.example.com:6443\n", 0o644)
				w.File(localbalancer.ListFile, `{"servers":[{"address":"10.0.0.11:6443"}]}`, 0o644)
				p := apptest.Busy(w.Ports())
				p.Listen = func(string) error { return nil }
				_, err := Agent(t.Context(), &app.App{Ports: p}, in, func(workflow.Event) {})
				if x := app.Explain(err); err == nil || x.Code != faults.CodeUnsafe || !strings.Contains(x.What, "kube-proxy uses the local balancer") {
					t.Errorf("%+v", x)
				}
			})
		})
	}
}
