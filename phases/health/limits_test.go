package health_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/health"
)

// pause waits like a server that needs five seconds.
func pause(ctx context.Context) error {
	select {
	case <-time.After(5 * time.Second):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

type busy struct{ kube.API }

func (b busy) List(ctx context.Context, list runtime.Object, namespace, selector string) error {
	if err := pause(ctx); err != nil {
		return err
	}
	return b.API.List(ctx, list, namespace, selector)
}

func TestSlowCluster(t *testing.T) {
	for name, slowDown := range map[string]func(*world){
		"Lists": func(w *world) { w.task.APIs = []kube.API{busy{w.api}} },
		"PartWithoutError": func(w *world) {
			w.task.Snapshots = func(ctx context.Context, _ kube.API) *health.Snapshots { _ = pause(ctx); return nil }
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				slowDown(w)
				s := health.NewStatus(health.Gather(t.Context(), &w.task))
				advised := slices.ContainsFunc(s.Advice.Texts(), func(a string) bool { return strings.HasSuffix(a, "hactl status --timeout 30s") })
				if !s.Incomplete || !advised {
					t.Errorf("by default: incomplete %v, advice %q", s.Incomplete, s.Advice.Texts())
				}
				w.task.Timeout = 30 * time.Second
				s = health.NewStatus(health.Gather(t.Context(), &w.task))
				if s.Incomplete || !s.Healthy || len(s.Nodes.Items) != 4 {
					t.Errorf("with 30 s: incomplete %v, %d nodes, findings %v", s.Incomplete, len(s.Nodes.Items), s.Findings)
				}
			})
		})
	}
}

func TestTimeoutEndsTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.task.APIs, w.task.Timeout = []kube.API{slow{w.api}}, 30*time.Second
		began := time.Now()
		r := health.Gather(t.Context(), &w.task)
		if took := time.Since(began); took > w.task.Timeout || r.Nodes.Error != "no answer within 20s" {
			t.Errorf("%q after %s", r.Nodes.Error, took)
		}
	})
}

func TestSilentMemberOfAReadyNodeMayBeSlow(t *testing.T) {
	for _, ready := range []bool{true, false} {
		r := &health.Report{}
		r.Nodes.Items = []health.Node{{Name: "cp-1", Ready: ready}}
		r.Etcd.Members = []health.Member{{Name: "cp-1", Error: "no answer"}}
		if advice := strings.Join(health.NewStatus(r).Advice.Texts(), "\n"); strings.Contains(advice, "--timeout 30s") != ready {
			t.Errorf("the Node is Ready: %t; advice: %s", ready, advice)
		}
	}
}
