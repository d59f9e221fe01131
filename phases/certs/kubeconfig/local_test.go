package kubeconfig

import (
	"context"
	"errors"
	"testing"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/workflow"
)

// TestEndpointInterrupted: a kubelet reads the endpoint only when it starts, so that it restarts
// even if an earlier run ended before that.
func TestEndpointInterrupted(t *testing.T) {
	const before = "https://old:6443"
	h, restarts := hosttest.NewMemory(), 0
	data, err := clientcmd.Write(api.Config{
		Clusters: map[string]*api.Cluster{"c": {Server: before}}, AuthInfos: map[string]*api.AuthInfo{"u": {Token: "t"}},
		Contexts: map[string]*api.Context{"x": {Cluster: "c", AuthInfo: "u"}}, CurrentContext: "x",
	})
	if err == nil {
		err = h.WriteFile(t.Context(), nodefiles.Conf("kubelet.conf"), data, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	h.SetService(config.KubeletUnit, host.ServiceStatus{Active: true, Started: time.Now().Add(-time.Hour)})
	task := &Local{Host: h, Endpoint: "https://new:6443", Earlier: []string{"https://older:6443", before}, Reach: func(context.Context, string) error { return nil }}
	for i, c := range []struct {
		killed error
		want   int
	}{{errors.New("the power fails"), 0}, {nil, 1}, {nil, 1}} {
		task.Restart = func(ctx context.Context) error {
			if c.killed != nil {
				return c.killed
			}
			restarts++
			return h.Services().Restart(ctx, config.KubeletUnit)
		}
		if err := workflow.Run(t.Context(), []workflow.Phase[Local]{EndpointPhase()}, task, workflow.Options{}); !errors.Is(err, c.killed) {
			t.Fatalf("run %d: %v", i, err)
		}
		if restarts != c.want {
			t.Errorf("run %d: the kubelet has restarted %d times, want %d", i, restarts, c.want)
		}
	}
}
