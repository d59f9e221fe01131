package autorenew

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// The timer renews what it can, and reports what it cannot.
func TestRenewPastExternalCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		w.Host.SetService(config.KubeletUnit, host.ServiceStatus{Exists: true})
		w.Must(apptest.Input())
		w.Gone("/etc/kubernetes/pki/ca.key")
		names, err := renewPast(t.Context(), w.Renewal(300*24*time.Hour), func(workflow.Event) {})
		if !slices.Contains(names, "front-proxy-client") || err == nil || !strings.Contains(err.Error(), "an external CA has to sign apiserver") {
			t.Errorf("renewed %q, %v", names, err)
		}
	})
}

// Other commands know a timer by the holder of the lock, and wait for it.
func TestRenewPastLocksAsTheTimer(t *testing.T) {
	w := apptest.NewWorld(t)
	a := w.Renewal(0)
	var holder string
	a.Lock = func(_ context.Context, name string) (func() error, error) {
		holder = name
		return nil, &host.LockedError{}
	}
	if _, err := renewPast(t.Context(), a, apptest.Silent); err == nil || !strings.HasSuffix(holder, "hactl certs auto run") {
		t.Errorf("the holder is %q, the error %v", holder, err)
	}
}
