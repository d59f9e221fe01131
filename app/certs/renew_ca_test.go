package certs

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// TestRenewExpiredCAs: when the CAs have expired, the kubelet has given up, because its own
// certificate has expired, too, and no API server answers. The node still gets everything new, and
// no component keeps running that trusts only the old CAs.
func TestRenewExpiredCAs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRenewWorld(t)
		w.ahead = 11 * 365 * 24 * time.Hour
		w.Host.SetService(config.KubeletUnit, host.ServiceStatus{Exists: true, Failed: true, Detail: "activating/auto-restart"})
		for _, name := range []string{"etcd", "kube-apiserver", "kube-controller-manager"} {
			pod := name + "-cp-1"
			w.Runtime.SetSandbox(cri.Sandbox{ID: pod, Namespace: "kube-system", Pod: pod, PodUID: name, Ready: true})
			w.Runtime.SetContainer(cri.Container{ID: name, Name: name, Namespace: "kube-system", Pod: pod, PodUID: name, State: cri.Running, CreatedAt: time.Now()})
		}
		time.Sleep(time.Minute)
		w.Up.Store(false)
		for _, ca := range Authorities() {
			r, err := RenewCA(t.Context(), w.app(), CAInput{Item: ca.Name}, func(string) {}, func(workflow.Event) {})
			if err != nil {
				t.Fatalf("%s: %s", ca.Name, app.Explain(err))
			}
			if now := w.Now().Add(w.ahead); !r.After.After(now) {
				t.Errorf("%s ends at %s, and it is %s", ca.Name, r.After, now)
			}
		}
		pods, err := w.Runtime.Sandboxes(t.Context())
		if err != nil || len(pods) > 0 {
			t.Errorf("these trust only the old CAs: %v, %v", pods, err)
		}
		r, err := w.renew(RenewInput{})
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if !slices.Contains(r.Restarted, "kubelet") {
			t.Errorf("restarted: %q", r.Restarted)
		}
	})
}

// TestRenewCADuringRotation: the refusal does not depend on how fast the API server answers.
func TestRenewCADuringRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newRenewWorld(t)
		record := &rotation.Record{Kind: rotation.CA, Stages: []string{"trust"}, Command: []string{"certs", "rotate-ca"}}
		if err := (rotation.Store{API: w.API, Limit: time.Second}).Begin(t.Context(), record); err != nil {
			t.Fatal(err)
		}
		a := &app.App{Ports: apptest.Busy(w.app().Ports)}
		_, err := RenewCA(t.Context(), a, CAInput{Item: "ca"}, func(string) {}, func(workflow.Event) {})
		if err == nil || !strings.Contains(err.Error(), "the renewal of a CA must wait") {
			t.Errorf("want a refusal, got %v", err)
		}
	})
}
