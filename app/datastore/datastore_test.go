package datastore

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/rotation"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/state"
)

// TestMigrationJoined: a control plane that has joined with a member of etcd, after an interrupted
// migration, does not use the old datastore, and need not be reset.
func TestMigrationJoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		w.Up.Store(true)
		label := map[string]string{config.ControlPlaneRole: ""}
		for _, o := range []kube.Object{
			&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-2", Labels: label}},
			&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-3", Labels: label}},
			&corev1.Pod{
				ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "etcd-cp-3", Labels: map[string]string{"component": roster.Etcd, "tier": "control-plane"}},
				Spec:       corev1.PodSpec{NodeName: "cp-3"},
			},
		} {
			if err := w.API.Set(o); err != nil {
				t.Fatal(err)
			}
		}
		m := app.NewMachine(w.Ports(), false)
		defer m.Close()
		if names, err := newTask(t.Context(), m, "cp-1").ControlPlanes(t.Context()); err != nil || !slices.Equal(names, []string{"cp-2"}) {
			t.Errorf("got %q, %v, want only cp-2", names, err)
		}
	})
}

// TestMigrationBusy: a slow API server accepts writes. If it counted as one that does not start,
// the migration would go back to the old data and lose them.
func TestMigrationBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		w.Up.Store(true)
		m := app.NewMachine(apptest.Busy(w.Ports()), false)
		defer m.Close()
		if err := newTask(t.Context(), m, "cp-1").Serves(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// TestMigrationHidden: an API server whose Node was deleted, or that is just joining, would go on with
// the old data behind the load balancer.
func TestMigrationHidden(t *testing.T) {
	for name, c := range map[string]struct {
		ends bool // the other API server
		want []string
	}{"Runs": {false, []string{"cp-1", "10.0.0.12"}}, "Ended": {true, []string{"cp-1"}}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewWorld(t)
				w.Up.Store(true)
				w.File("/etc/kubernetes/manifests/kube-apiserver.yaml", "{apiVersion: v1, kind: Pod, spec: {containers: [{name: kube-apiserver, command: [kube-apiserver, --advertise-address=10.0.0.11, --secure-port=6443]}]}}", 0o600)
				w.File(nodefiles.KineSettings, "", 0o600)
				apptest.SetServers(t, w.API, "10.0.0.11", "10.0.0.12")
				if err := w.API.Set(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1", Labels: map[string]string{config.ControlPlaneRole: ""}}}); err != nil {
					t.Fatal(err)
				}
				if c.ends {
					time.AfterFunc(20*time.Second, func() { apptest.SetServers(t, w.API, "10.0.0.11") })
				}
				m := app.NewMachine(w.Ports(), false)
				defer m.Close()
				if names, err := newTask(t.Context(), m, "cp-1").ControlPlanes(t.Context()); err != nil || !slices.Equal(names, c.want) {
					t.Errorf("got %q, %v, want %q", names, err, c.want)
				}
			})
		})
	}
}

// A new migration waits for a change of keys. One that has copied the data must be able to end.
func TestMigrationDuringRotation(t *testing.T) {
	apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
		if err := (rotation.Store{API: w.API}).Begin(t.Context(), &rotation.Record{Kind: rotation.CA, Stages: []string{"trust"}}); err != nil {
			t.Fatal(err)
		}
		w.File(nodefiles.KineSettings, "", 0o600)
		_, err := Migrate(t.Context(), &app.App{Ports: w.Ports()}, MigrateInput{DryRun: true}, func(string) {}, apptest.Silent)
		if err == nil || !strings.Contains(err.Error(), "must wait until the CA rotation") {
			t.Errorf("got %v, want a refusal", err)
		}
		w.Gone(nodefiles.KineSettings)
		w.File(state.KineBeforeMigration, "", 0o600)
		if err := mayMigrate(t.Context(), app.NewMachine(w.Ports(), false)); err != nil {
			t.Error(err)
		}
	})
}
