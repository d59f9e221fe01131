package app_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rogpeppe/go-internal/txtar"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/app/certs"
	appetcd "github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/app/upgrade"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// Each directory in testdata/released was written by the code of the commit that it is named after,
// with this flag. make golden does not rewrite them. Their keys belong to no real cluster.
var record = flag.String("record", "", "write testdata/released/`COMMIT`; only for a new release")

// release is the directory with the files of one release.
type release string

// eachRelease runs a test for the releases that have stored a file. With -record, it adds one first.
func eachRelease(t *testing.T, file string, recordIt, test func(*testing.T, release)) {
	if *record != "" {
		r := release(filepath.Join("testdata", "released", *record))
		succeed(t, os.MkdirAll(string(r), 0o755))
		synctest.Test(t, func(t *testing.T) { recordIt(t, r) })
	}
	found, err := filepath.Glob(filepath.Join("testdata", "released", "*", file))
	if len(found) == 0 {
		t.Fatalf("no release has %s: %v", file, err)
	}
	for _, name := range found {
		dir := filepath.Dir(name)
		t.Run(filepath.Base(dir), func(t *testing.T) { test(t, release(dir)) })
	}
}

func (r release) read(t *testing.T, name string) []byte {
	data, err := os.ReadFile(filepath.Join(string(r), name))
	succeed(t, err)
	return data
}

func (r release) write(t *testing.T, name string, data []byte) {
	succeed(t, os.WriteFile(filepath.Join(string(r), name), data, 0o644))
}

const (
	releasedPassphrase = "the passphrase of the release"
	schedulerManifest  = "/etc/kubernetes/manifests/kube-scheduler.yaml"
)

// releasedNode is a control plane in memory with a virtual address and both timers.
type releasedNode struct {
	*apptest.BalancedMachine
	app *app.App
	of  release
}

func newReleasedNode(t *testing.T, of release) releasedNode {
	b := apptest.NewBalanced(apptest.NewWorld(t), "10.0.0.11")
	b.Host.SetService("hactl-certs.timer", host.ServiceStatus{})
	b.Host.SetService("hactl-snapshots.timer", host.ServiceStatus{})
	b.Host.SetService("hactl-snapshots.service", host.ServiceStatus{})
	p := b.With(b.Ports())
	p.DialSource = func(context.Context, host.Files, etcd.Credentials, []string) (snapshot.Source, func() error, error) {
		return trimmedSource{b.Store("3.7.0")}, func() error { return nil }, nil
	}
	return releasedNode{b, &app.App{Ports: p}, of}
}

// trimmedSource leaves out most of the 16 MB of empty pages at the end of a new database.
type trimmedSource struct{ snapshot.Source }

func (s trimmedSource) Snapshot(ctx context.Context, endpoint string, w io.Writer) error {
	var whole bytes.Buffer
	if err := s.Source.Snapshot(ctx, endpoint, &whole); err != nil {
		return err
	}
	database := whole.Bytes()[:64<<10]
	sum := sha256.Sum256(database)
	_, err := w.Write(append(database, sum[:]...))
	return err
}

func releasedInput() bootstrap.InitInput {
	in := apptest.BalancedInput()
	in.Config.Cluster.RenewCertificates = config.On
	return in
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(app.Explain(err))
	}
}

func noTitle(string) {}

// recordRelease creates a cluster, uses it, and saves everything that hactl stored.
func recordRelease(t *testing.T, r release) {
	n, ctx := newReleasedNode(t, r), t.Context()
	n.MustInit(releasedInput())

	current, err := upgrade.ClusterConfig(ctx, n.app, "")
	succeed(t, err)
	edited := strings.Replace(string(current), "renewCertificates:", "nodeIdentity: check\nrenewCertificates:", 1)
	docs, err := kubeadm.LoadShared("file", []byte(edited))
	succeed(t, err)
	change := upgrade.ApplyInput{Given: &docs.Init.Cluster, Kinds: docs.Kinds}
	change.IgnorePreflight = []string{"all"}
	_, err = upgrade.Apply(ctx, n.app, change, noTitle, apptest.Silent)
	succeed(t, err)

	n.File(schedulerManifest, strings.Replace(n.Text(t, schedulerManifest), "cpu: 100m", "cpu: 110m", 1), 0o600)
	dns := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "coredns"}}
	succeed(t, n.API.Get(ctx, dns))
	dns.Spec.Template.Spec.PriorityClassName = "mine"
	succeed(t, n.API.Update(ctx, dns))
	_, err = upgrade.Diff(ctx, n.app, upgrade.DiffInput{Adopt: true}, noTitle, apptest.Silent)
	succeed(t, err)

	n.File("/etc/hactl/passphrase", releasedPassphrase+"\n", 0o600)
	schedule := appetcd.SnapshotScheduleInput{
		Directory: appetcd.SnapshotDir, Every: 12 * time.Hour, Keep: 3,
		Passphrase: releasedPassphrase, PassphraseFile: "/etc/hactl/passphrase",
	}
	n.Host.HandleService("hactl-snapshots.service", func(host.ServiceAction) error {
		_, err := appetcd.SnapshotScheduleRun(ctx, n.app, schedule, apptest.Silent)
		return err
	})
	saved, err := appetcd.SnapshotSchedule(ctx, n.app, schedule, apptest.Silent)
	succeed(t, err)
	_, err = certs.Export(ctx, n.app, certs.ExportInput{File: "/certs.age", Passphrase: releasedPassphrase}, apptest.Silent)
	succeed(t, err)
	for name, file := range map[string]string{"cluster.snapshot": saved.Saved, "certs.age": "/certs.age"} {
		r.write(t, name, n.Read(file))
		n.Gone(file)
	}
	r.write(t, "node.txtar", txtar.Format(&txtar.Archive{Files: slices.Concat(dumpFiles(t, n.World), dumpObjects(t, n.World))}))
}

// dumpFiles returns a machine's files, named "PATH MODE SIZE".
func dumpFiles(t *testing.T, w *apptest.World) (files []txtar.File) {
	for _, name := range slices.Sorted(maps.Keys(w.Snapshot())) {
		if !strings.HasPrefix(name, "/etc/") && !strings.HasPrefix(name, "/var/") {
			continue
		}
		info, err := w.Host.Stat(t.Context(), name)
		succeed(t, err)
		var data []byte
		if !info.Mode.IsDir() {
			data = w.Read(name)
		}
		files = append(files, txtar.File{Name: fmt.Sprintf("%s %o %d", name, info.Mode, len(data)), Data: data})
	}
	return files
}

// dumpObjects returns the cluster's objects, named "KIND NAMESPACE/NAME".
func dumpObjects(t *testing.T, w *apptest.World) (files []txtar.File) {
	for _, name := range slices.Sorted(maps.Keys(w.Objects())) {
		object := objectNamed(name)
		succeed(t, w.API.Get(t.Context(), object))
		object.SetResourceVersion("")
		data, err := json.Marshal(object)
		succeed(t, err)
		files = append(files, txtar.File{Name: name, Data: data})
	}
	return files
}

// restore puts back a file of dumpFiles or an object of dumpObjects.
func restore(t *testing.T, w *apptest.World, f txtar.File) {
	if f.Name[0] != '/' {
		object := objectNamed(f.Name)
		succeed(t, json.Unmarshal(f.Data, object))
		succeed(t, w.API.Set(object))
		return
	}
	var name string
	var mode fs.FileMode
	var size int
	_, err := fmt.Sscanf(f.Name, "%s %o %d", &name, &mode, &size)
	succeed(t, err)
	if mode.IsDir() {
		succeed(t, w.Host.Mkdir(t.Context(), name, mode.Perm()))
	} else {
		w.File(name, string(f.Data[:size]), mode)
	}
}

// loadRelease returns the running node that recordRelease saved.
func loadRelease(t *testing.T, r release) releasedNode {
	n := newReleasedNode(t, r)
	for _, f := range txtar.Parse(r.read(t, "node.txtar")).Files {
		restore(t, n.World, f)
	}
	for _, unit := range []string{
		config.KubeletUnit, "haproxy.service", "keepalived.service",
		"hactl-lb-sync.service", "hactl-certs.timer", "hactl-snapshots.timer",
	} {
		n.Host.SetService(unit, host.ServiceStatus{Exists: true, Enabled: true, Active: true, Started: time.Now()})
	}
	n.Up.Store(true)
	time.Sleep(time.Hour) // simulated: the recording is over
	return n
}

func objectNamed(title string) kube.Object {
	kind, path, _ := strings.Cut(title, " ")
	namespace, name, _ := strings.Cut(path, "/")
	object := map[string]kube.Object{
		"ConfigMap": &corev1.ConfigMap{}, "Secret": &corev1.Secret{}, "Node": &corev1.Node{},
		"Service": &corev1.Service{}, "ServiceAccount": &corev1.ServiceAccount{},
		"Deployment": &appsv1.Deployment{}, "DaemonSet": &appsv1.DaemonSet{},
		"Role": &rbacv1.Role{}, "RoleBinding": &rbacv1.RoleBinding{},
		"ClusterRole": &rbacv1.ClusterRole{}, "ClusterRoleBinding": &rbacv1.ClusterRoleBinding{},
	}[kind]
	object.SetNamespace(namespace)
	object.SetName(name)
	return object
}
