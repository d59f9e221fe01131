package upgrade

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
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
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

const (
	etcdFile      = config.ManifestsDir + "/etcd.yaml"
	serverFile    = config.ManifestsDir + "/kube-apiserver.yaml"
	schedulerFile = config.ManifestsDir + "/kube-scheduler.yaml"
	clusterDoc    = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\nencryptionAlgorithm: ECDSA-P256\n"
)

// plane is a control plane in memory whose kubelet starts the static pods that do not run.
type plane struct {
	*apptest.World
	app      *app.App
	warnings []string
}

func onPlane(t *testing.T, test func(*testing.T, *plane)) {
	t.Helper()
	onPlaneOf(t, apptest.Input().Config.Cluster.Version, test)
}

func onPlaneOf(t *testing.T, version string, test func(*testing.T, *plane)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w, first := apptest.NewWorld(t), apptest.Input()
		first.Config.Cluster.Version = version
		w.Host.Handle("kubelet", func([]string) ([]byte, error) { return []byte("Kubernetes " + version), nil })
		w.Runtime.OnPull(withoutNewestEtcd) // so that it has kubeadm's
		w.Must(first)
		w.Runtime.OnPull(nil)
		registered := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1"}}
		err := w.API.Get(t.Context(), registered)
		time.Sleep(time.Minute) // the world's kubelet replaces the Node after its last restart
		p := &plane{World: w, app: &app.App{Ports: w.Ports()}}
		p.must(errors.Join(err, w.API.Set(registered)))
		members := etcdtest.NewMemory("cp-1", "https://10.0.0.11:2380")
		p.app.DialEtcd = func(context.Context, host.Files, string, []string) (etcd.Cluster, func() error, error) {
			return members, func() error { return nil }, nil
		}
		p.app.DialSource = func(context.Context, host.Files, etcd.Credentials, []string) (snapshot.Source, func() error, error) {
			return copyable{members}, func() error { return nil }, nil
		}
		w.Host.HandleService(config.KubeletUnit, func(host.ServiceAction) error {
			p.startPods()
			return nil
		})
		p.startPods()
		test(t, p)
	})
}

func (p *plane) startPods() {
	for _, name := range staticpods.Components() {
		if list, _ := p.Runtime.Containers(p.T.Context(), cri.Filter{Name: name}); len(list) > 0 {
			continue
		}
		id, pod := rand.Text(), name+"-cp-1"
		p.Runtime.SetSandbox(cri.Sandbox{ID: id, Namespace: "kube-system", Pod: pod, PodUID: id, Ready: true})
		p.Runtime.SetContainer(cri.Container{
			ID: id, Namespace: "kube-system", Pod: pod, PodUID: id, Name: name, State: cri.Running, CreatedAt: p.Now(),
		})
	}
}

func (p *plane) must(err error) {
	p.T.Helper()
	if err != nil {
		p.T.Fatal(app.Explain(err))
	}
}

func (p *plane) notify(e workflow.Event) {
	if e.Kind == workflow.Warning {
		p.warnings = append(p.warnings, e.Reason)
	}
}

func (p *plane) has(file, text string) bool { return strings.Contains(string(p.Read(file)), text) }

func (p *plane) edit(file, from, to string) {
	p.T.Helper()
	if !p.has(file, from) {
		p.T.Fatalf("%s has no %q", file, from)
	}
	p.File(file, strings.Replace(string(p.Read(file)), from, to, 1), 0o600)
}

func inSystem(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: "kube-system", Name: name}
}

func (p *plane) configMap(name string) *corev1.ConfigMap {
	cm := &corev1.ConfigMap{ObjectMeta: inSystem(name)}
	p.must(p.API.Get(p.T.Context(), cm))
	return cm
}

// editConfigMap does what kubectl edit does.
func (p *plane) editConfigMap(name, key, from, to string) {
	p.T.Helper()
	cm := p.configMap(name)
	if !strings.Contains(cm.Data[key], from) {
		p.T.Fatalf("%s has no %q:\n%s", name, from, cm.Data[key])
	}
	cm.Data[key] = strings.Replace(cm.Data[key], from, to, 1)
	cm.ManagedFields = append(cm.ManagedFields, metav1.ManagedFieldsEntry{
		Manager: "kubectl-edit", Operation: metav1.ManagedFieldsOperationUpdate, Time: new(metav1.NewTime(p.Now())),
	})
	p.must(p.API.Set(cm))
}

func (p *plane) apply(file string) error {
	docs, err := kubeadm.LoadShared("file", []byte(file))
	p.must(err)
	in := ApplyInput{Given: &docs.Init.Cluster, Kinds: docs.Kinds}
	in.AllowOutage = true
	_, err = Apply(p.T.Context(), p.app, in, func(string) {}, p.notify)
	return err
}

// refused checks that a command fails with a code, names all words, and changes nothing.
func (p *plane) refused(command func() error, code faults.Code, words ...string) {
	p.T.Helper()
	before := p.Snapshot()
	err := command()
	if err == nil {
		p.T.Fatal("the command was not refused")
	}
	x := app.Explain(err)
	if x.Code != code || slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(x.String(), w) }) {
		p.T.Errorf("want code %d and %q, got code %d: %s", code, words, x.Code, x)
	}
	if !maps.Equal(before, p.Snapshot()) {
		p.T.Error("the refused command changed something")
	}
}
