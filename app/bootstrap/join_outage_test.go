package bootstrap_test

import (
	"net/url"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// newOldJoinWorld is newJoinWorld some time after init, when the kubelet of cp-1 has registered
// its Node again.
func newOldJoinWorld(t *testing.T) *apptest.JoinWorld {
	w := apptest.NewJoinWorld(t)
	time.Sleep(time.Minute)
	if err := w.API.Set(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1", Labels: map[string]string{config.ControlPlaneRole: ""}}}); err != nil {
		t.Fatal(err)
	}
	return w
}

// outage makes the cluster answer nothing for a time, from the beginning of a phase.
func outage(w *apptest.JoinWorld, phase string, last time.Duration) func(workflow.Event) {
	var over time.Time
	return func(e workflow.Event) {
		if e.Phase != phase || e.Kind != workflow.Started {
			return
		}
		over = time.Now().Add(last)
		w.API.Intercept(func(kube.Verb, runtime.Object) error {
			if time.Now().Before(over) {
				return &url.Error{Op: "Get", URL: "https://lb.example.com:6443", Err: syscall.ECONNREFUSED}
			}
			return nil
		})
	}
}

// A load balancer that reloads has no server for a moment.
func TestJoinOutage(t *testing.T) {
	for name, in := range map[string]func() bootstrap.JoinInput{"Worker": apptest.Worker, "Plane": apptest.Plane} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newOldJoinWorld(t)
				_, l, err := w.Join(t.Context(), in(), outage(w, "preflight", 20*time.Second))
				if err != nil {
					t.Fatal(app.Explain(err))
				}
				shown := ""
				for _, e := range l.Events {
					shown += e.Phase + ": " + e.Reason + "\n"
				}
				if !strings.Contains(shown, "preflight: waiting until an API server answers: ") {
					t.Errorf("the wait is not shown:\n%s", shown)
				}
			})
		})
	}
}

// A cluster that does not return ends the join, which names what to do.
func TestJoinOutageLasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewJoinWorld(t)
		_, _, err := w.Join(t.Context(), apptest.Plane(), outage(w, "preflight", time.Hour))
		if err == nil {
			t.Fatal("no error")
		}
		x := app.Explain(err).String()
		for _, want := range []string{"connection refused", "run the same command again", "hactl status"} {
			if !strings.Contains(x, want) {
				t.Errorf("the error does not say %q:\n%s", want, x)
			}
		}
	})
}
