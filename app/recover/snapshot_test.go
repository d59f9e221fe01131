package recover

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	appetcd "github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// archive returns a snapshot of the world's cluster.
func archive(w *apptest.World, etcdVersion string, lock *sealed.Lock) []byte {
	files, err := appetcd.ClusterFiles(w.T.Context(), app.NewMachine(w.Ports(), false), config.DefaultCertsDir)
	if err != nil {
		w.T.Fatal(err)
	}
	return archiveWith(w, files, etcdVersion, lock)
}

// archiveWith returns a snapshot of the world's database with the files of a node.
func archiveWith(w *apptest.World, files map[string][]byte, etcdVersion string, lock *sealed.Lock) []byte {
	s := &snapshot.Save{Host: w.Host, Etcd: w.Store(etcdVersion), Files: files, Head: snapshot.Head{Node: "cp-1"}, File: "/saved", Lock: lock, Now: w.Now}
	defer s.Close()
	if err := workflow.Run(w.T.Context(), snapshot.SavePhases(), s, workflow.Options{}); err != nil {
		w.T.Fatal(err)
	}
	data, err := w.Host.ReadFile(w.T.Context(), "/saved")
	if err != nil || w.Host.Remove(w.T.Context(), "/saved") != nil {
		w.T.Fatal(err)
	}
	return data
}

// TestRestoreRefused: bad input is refused before anything changes. On a good machine, a dry
// run ends well.
func TestRestoreRefused(t *testing.T) {
	var good, locked, newer, balanced []byte
	server, moved := map[string]string{}, map[string]string{} // the certificates of the old API servers
	synctest.Test(t, func(t *testing.T) {
		old := apptest.NewWorld(t)
		if _, _, err := old.Init(t.Context(), apptest.Input(), nil); err != nil {
			t.Fatal(err)
		}
		good, newer = archive(old, "3.7.1", nil), archive(old, "3.9.0", nil)
		locked = archive(old, "3.7.1", &sealed.Lock{Passphrase: "a long passphrase", Work: 10})
		for _, file := range []string{"/etc/kubernetes/pki/apiserver.crt", "/etc/kubernetes/pki/apiserver.key"} {
			server[file] = string(old.MustRead(file))
		}
	})
	synctest.Test(t, func(t *testing.T) {
		old, in := apptest.NewWorld(t), apptest.Input()
		in.Config.Cluster.ControlPlaneEndpoint.Host = "10.0.0.5"
		if _, _, err := old.Init(t.Context(), in, nil); err != nil {
			t.Fatal(err)
		}
		balanced = archive(old, "3.7.1", nil)
		for _, file := range []string{"/etc/kubernetes/pki/apiserver.crt", "/etc/kubernetes/pki/apiserver.key"} {
			moved[file] = string(old.MustRead(file))
		}
	})
	serve := func(w *apptest.World, server map[string]string) {
		other := apptest.NewWorld(w.T)
		for file, content := range server {
			other.File(file, content, 0o600)
		}
		w.Balancer = func(context.Context) (net.Conn, error) { return other.Serve(), nil }
	}
	alive := func(w *apptest.World) { serve(w, server) }
	altered := bytes.Clone(good)
	altered[len(good)/2] ^= 1
	for name, c := range map[string]struct {
		data   []byte
		change func(*apptest.World)
		in     func(*RestoreInput)
		says   string // "" for a dry run that ends well
		code   faults.Code
	}{
		"Good":      {data: good},
		"Truncated": {data: good[:len(good)/2], says: "its end is missing", code: faults.CodeUnsafe},
		"Altered":   {data: altered, says: "its SHA-256 differs", code: faults.CodeUnsafe},
		"Foreign":   {data: []byte("a tar file\n"), says: "not an archive", code: faults.CodeUnsafe},
		"WrongKey":  {data: locked, says: "the passphrase does not open", code: faults.CodeFailed},
		"Newer":     {data: newer, says: "the snapshot is of etcd 3.9.0", code: faults.CodeUnsafe},
		"NoSpace": {data: good, change: func(w *apptest.World) {
			w.Host.Handle("df", func([]string) ([]byte, error) {
				return []byte("Filesystem 1024-blocks Used Available Capacity Mounted on\n/dev/vda1 100 99 1 99% /var\n"), nil
			})
		}, says: "has not enough space", code: faults.CodeFailed},
		"Alive": {data: good, change: alive, in: func(in *RestoreInput) { in.Config.Cluster.ControlPlaneEndpoint.Host = "10.0.0.5" },
			says: "the cluster of the snapshot still runs: it answers at " + apptest.BalancerAt, code: faults.CodeUnsafe},
		"AliveElsewhere": {data: balanced, change: func(w *apptest.World) { serve(w, moved) }, // on later control planes, and this one gets another endpoint
			in:   func(in *RestoreInput) { in.Config.Cluster.ControlPlaneEndpoint.Host = "10.0.0.77" },
			says: "the cluster of the snapshot still runs: it answers at " + apptest.BalancerAt, code: faults.CodeUnsafe},
		"AliveAfterReset": {data: good, change: func(w *apptest.World) { // an interrupted restore was reset, and its mark is left
			alive(w)
			w.File("/var/lib/etcd/backup-unfinished/snapshot", strings.TrimSpace(string(good[len(good)-65:])), 0o600)
		}, in: func(in *RestoreInput) { in.Config.Cluster.ControlPlaneEndpoint.Host = "10.0.0.5" },
			says: "the cluster of the snapshot still runs: it answers at " + apptest.BalancerAt, code: faults.CodeUnsafe},
		"ControlPlane": {data: good, change: func(w *apptest.World) {
			w.File("/etc/kubernetes/manifests/kube-apiserver.yaml", apptest.SnapshotServer, 0o600)
		},
			says: "this machine is a control plane", code: faults.CodeUnsafe},
		"Data": {data: good, change: func(w *apptest.World) { w.File("/var/lib/etcd/member/wal/0.wal", "", 0o600) }, says: "the data of a cluster", code: faults.CodeUnsafe},
		"OldEndpoint": {data: good, in: func(in *RestoreInput) { in.Config.Cluster.ControlPlaneEndpoint.Host = "10.0.0.12" },
			says: "was the address of cp-2", code: faults.CodeUsage},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewWorld(t)
				w.Balancer = func(context.Context) (net.Conn, error) { return nil, apptest.RefusedDial() }
				w.File("/saved", string(c.data), 0o600)
				if c.change != nil {
					c.change(w)
				}
				in := RestoreInput{File: "/saved", Config: config.NewInit(), Passphrase: func() (config.Secret, error) { return "another passphrase", nil }}
				in.DryRun = c.says == ""
				if c.in != nil {
					c.in(&in)
				}
				before := w.Snapshot()
				r, err := Restore(t.Context(), &app.App{Ports: w.Ports()}, in, func(string) {}, apptest.Silent)
				if diff := cmp.Diff(before, w.Snapshot()); diff != "" {
					t.Errorf("something has changed: -before +after\n%s", diff)
				}
				if c.says == "" {
					var out strings.Builder
					if err != nil || r.Text(&out) != nil || !strings.Contains(out.String(), "cp-1, cp-2") || len(r.(*RestoreResult).Workers) != 1 {
						t.Errorf("%v\n%s", err, &out)
					}
					return
				}
				if x := app.Explain(err); x.Code != c.code || !strings.Contains(x.What+" "+x.Why, c.says) || len(x.Fix) == 0 {
					t.Errorf("got %+v, want code %d and %q", x, c.code, c.says)
				}
			})
		})
	}
}

// TestRestoreDump: the snapshot of a database behind kine becomes a cluster with etcd.
func TestRestoreDump(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := apptest.NewWorld(t)
		if _, _, err := old.Init(t.Context(), apptest.Input(), nil); err != nil {
			t.Fatal(err)
		}
		cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "kubeadm-config"}}
		if err := old.API.Get(t.Context(), cm); err != nil {
			t.Fatal(err)
		}
		const member = "etcd:\n  local:\n    dataDir: /var/lib/etcd\n"
		if text := cm.Data["ClusterConfiguration"]; !strings.Contains(text, member) {
			t.Fatalf("no member in\n%s", text)
		}
		cm.Data["ClusterConfiguration"] = strings.Replace(cm.Data["ClusterConfiguration"], member, `etcd:
  external:
    endpoints: [https://127.0.0.1:2379]
    caFile: /etc/kubernetes/pki/etcd/ca.crt
    certFile: /etc/kubernetes/pki/apiserver-etcd-client.crt
    keyFile: /etc/kubernetes/pki/apiserver-etcd-client.key
`, 1)
		own := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "hactl-config"}, Data: map[string]string{
			"HighAvailability": "apiVersion: hactl.io/v1alpha1\nkind: HighAvailability\ndatastore: {type: sqlite}\n",
		}}
		if err := errors.Join(old.API.Set(cm), old.API.Set(own), old.Host.Remove(t.Context(), "/etc/kubernetes/manifests/etcd.yaml")); err != nil {
			t.Fatal(err)
		}
		w := apptest.NewWorld(t)
		w.Balancer = func(context.Context) (net.Conn, error) { return nil, apptest.RefusedDial() }
		w.File("/saved", string(archive(old, "3.5.12", nil)), 0o600)
		in := RestoreInput{File: "/saved", Config: config.NewInit()}
		in.DryRun = true
		r, err := Restore(t.Context(), &app.App{Ports: w.Ports()}, in, func(string) {}, apptest.Silent)
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		data, err := json.Marshal(r)
		if text := string(data); err != nil || !strings.Contains(text, "/etc/kubernetes/manifests/etcd.yaml") || !strings.Contains(text, "hactl-config") || strings.Contains(text, "kine") {
			t.Errorf("%v, it would change %s", err, text)
		}
	})
}
