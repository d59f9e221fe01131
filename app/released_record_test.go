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
	"slices"
	"strings"
	"testing"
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
	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/phases/snapshot"
)

// The files in testdata/released were written by the code of commit ed6b4eb, with this
// flag. make golden does not rewrite them. Their keys belong to no real cluster.
var record = flag.Bool("record", false, "rewrite testdata/released; only for a new release")

const (
	releasedDir        = "testdata/released/"
	releasedPassphrase = "the passphrase of the release"
	schedulerManifest  = "/etc/kubernetes/manifests/kube-scheduler.yaml"
)

// releasedNode is a control plane in memory with a virtual address and both timers.
type releasedNode struct {
	*apptest.BalancedMachine
	app *app.App
}

func newReleasedNode(t *testing.T) releasedNode {
	b := apptest.NewBalanced(apptest.NewWorld(t), "10.0.0.11")
	b.Host.SetService("hactl-certs.timer", host.ServiceStatus{})
	b.Host.SetService("hactl-snapshots.timer", host.ServiceStatus{})
	p := b.With(b.Ports())
	p.DialSource = func(context.Context, host.Files, etcd.Credentials, []string) (snapshot.Source, func() error, error) {
		return trimmedSource{b.Store("3.7.0")}, func() error { return nil }, nil
	}
	return releasedNode{b, &app.App{Ports: p}}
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
	in.Config.Cluster.RenewCertificates = true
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
func recordRelease(t *testing.T) {
	n, ctx := newReleasedNode(t), t.Context()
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
	saved, err := appetcd.SnapshotSchedule(ctx, n.app, appetcd.SnapshotScheduleInput{
		Directory: appetcd.SnapshotDir, Every: 12 * time.Hour, Keep: 3,
		Passphrase: releasedPassphrase, PassphraseFile: "/etc/hactl/passphrase",
	}, apptest.Silent)
	succeed(t, err)
	_, err = certs.Export(ctx, n.app, certs.ExportInput{File: "/certs.age", Passphrase: releasedPassphrase}, apptest.Silent)
	succeed(t, err)
	for name, file := range map[string]string{"cluster.snapshot": saved.Saved, "certs.age": "/certs.age"} {
		succeed(t, os.WriteFile(releasedDir+name, n.Read(file), 0o644))
		n.Gone(file)
	}
	succeed(t, os.WriteFile(releasedDir+"node.txtar", txtar.Format(n.dump(t)), 0o644))
}

// dump returns the node's files, named "PATH MODE SIZE", and the cluster's objects,
// named "KIND NAMESPACE/NAME".
func (n releasedNode) dump(t *testing.T) *txtar.Archive {
	a := &txtar.Archive{}
	for _, name := range slices.Sorted(maps.Keys(n.Snapshot())) {
		switch {
		case strings.HasPrefix(name, "/etc/"), strings.HasPrefix(name, "/var/"):
			info, err := n.Host.Stat(t.Context(), name)
			succeed(t, err)
			var data []byte
			if !info.Mode.IsDir() {
				data = n.Read(name)
			}
			a.Files = append(a.Files, txtar.File{Name: fmt.Sprintf("%s %o %d", name, info.Mode, len(data)), Data: data})
		case name[0] != '/':
			object := objectNamed(name)
			succeed(t, n.API.Get(t.Context(), object))
			data, err := json.Marshal(object)
			succeed(t, err)
			a.Files = append(a.Files, txtar.File{Name: name, Data: data})
		}
	}
	return a
}

// loadRelease returns the running node that recordRelease saved.
func loadRelease(t *testing.T) releasedNode {
	n := newReleasedNode(t)
	a, err := txtar.ParseFile(releasedDir + "node.txtar")
	succeed(t, err)
	for _, f := range a.Files {
		if f.Name[0] != '/' {
			object := objectNamed(f.Name)
			succeed(t, json.Unmarshal(f.Data, object))
			succeed(t, n.API.Set(object))
			continue
		}
		var name string
		var mode fs.FileMode
		var size int
		_, err := fmt.Sscanf(f.Name, "%s %o %d", &name, &mode, &size)
		succeed(t, err)
		if mode.IsDir() {
			succeed(t, n.Host.Mkdir(t.Context(), name, mode.Perm()))
		} else {
			n.File(name, string(f.Data[:size]), mode)
		}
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
