package recovery

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/cri/critest"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
)

// unwilling has containers that use all of their grace period.
type unwilling struct {
	*critest.Memory
	t *testing.T
}

func (r unwilling) StopContainer(ctx context.Context, id string, limit time.Duration) error {
	if pods, _ := r.Sandboxes(ctx); id == "etcd" && len(pods) > 1 {
		r.t.Errorf("etcd is stopped among %v", pods)
	}
	time.Sleep(limit)
	return r.Memory.StopContainer(ctx, id, limit)
}

func TestComponentsEndTogetherAndBeforeEtcd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		machine, runtime := hosttest.NewMemory(), unwilling{critest.NewMemory(), t}
		machine.SetService(config.KubeletUnit, host.ServiceStatus{Exists: true, Active: true})
		for _, name := range staticpods.Components() {
			runtime.SetSandbox(cri.Sandbox{ID: name, Namespace: "kube-system", Pod: name + "-cp-1"})
			runtime.SetContainer(cri.Container{ID: name, Namespace: "kube-system", Pod: name + "-cp-1", Name: name, State: cri.Running})
		}
		began := time.Now()
		check(t, stop(t.Context(), &Task{Node: staticpods.Node{Host: machine, Runtime: runtime, Name: "cp-1"}}))
		left, err := runtime.Sandboxes(t.Context())
		if took := time.Since(began); err != nil || len(left) > 0 || took != grace+etcdGrace {
			t.Errorf("after %s, these pods are left: %v, %v", took, left, err)
		}
	})
}
