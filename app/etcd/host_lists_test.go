package etcd

import (
	"context"
	"net/url"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/datastore/migration"
)

// storedCluster is the data of an etcd, as API servers write it.
type storedCluster struct {
	*testing.T
	client *etcd.Client
}

func newStoredCluster(t *testing.T) storedCluster {
	c := embed.NewConfig()
	c.Dir = t.TempDir()
	c.ListenClientUrls = []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	c.ListenPeerUrls = []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	c.UnsafeNoFsync = true
	c.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop())
	server, err := embed.StartEtcd(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Close)
	select {
	case <-server.Server.ReadyNotify():
	case <-time.After(time.Minute):
		t.Fatal("etcd does not get ready")
	}
	client, err := etcd.Dial(etcd.Config{Endpoints: []string{"http://" + server.Clients[0].Addr().String()}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return storedCluster{t, client}
}

func (s storedCluster) put(key string, object interface{ Marshal() ([]byte, error) }) {
	raw, err := object.Marshal()
	if err == nil {
		raw, err = (&runtime.Unknown{Raw: raw}).Marshal()
	}
	if err == nil {
		_, err = s.client.Keys().Put(s.Context(), "/registry/"+key, "k8s\x00"+string(raw))
	}
	if err != nil {
		s.Fatal(err)
	}
}

func (s storedCluster) addServer(node, role, list string) {
	s.put("minions/"+node, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: node, Labels: map[string]string{role: ""}}})
	s.put("pods/kube-system/kube-apiserver-"+node, &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"component": "kube-apiserver"}},
		Spec:       corev1.PodSpec{NodeName: node, Containers: []corev1.Container{{Command: []string{"kube-apiserver", "--etcd-servers=" + list}}}},
	})
}

func TestRemoveNamesTheServersWithAnOutdatedList(t *testing.T) {
	const (
		two   = "https://10.0.0.31:2379,https://10.0.0.32:2379"
		three = two + ",https://10.0.0.33:2379"
	)
	w := apptest.NewEtcdWorld(t)
	m := w.Host("etcd-1", "10.0.0.31")
	if _, err := Run(m, HostInput{}); err != nil {
		t.Fatal(err)
	}
	w.Etcd.MaxLearners(2)
	w.Etcd.Join("etcd-2", "https://10.0.0.32:2380")
	w.Etcd.Join("etcd-3", "https://10.0.0.33:2380")
	stored := newStoredCluster(t)
	ports := m.Ports()
	ports.DialDatastore = func(context.Context, host.Files, etcd.Credentials, []string) (migration.Store, func() error, error) {
		return migration.Store{Client: stored.client}, func() error { return nil }, nil
	}
	remove := func() string {
		in := RemoveInput{HostInput: HostInput{DryRun: true}, Member: "etcd-3", Force: true}
		r, err := Remove(t.Context(), &app.App{Ports: ports}, in, func(string) {}, apptest.Silent)
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		var text strings.Builder
		if err := r.Text(&text); err != nil {
			t.Fatal(err)
		}
		return text.String()
	}
	if text := remove(); !strings.Contains(text, "If API servers use this etcd") {
		t.Errorf("without a cluster:\n%s", text)
	}
	stored.addServer("cp-1", config.ControlPlaneRole, two)
	stored.addServer("worker-1", "worker", three)
	if text := remove(); strings.Contains(text, "API server") {
		t.Errorf("with a list that is right:\n%s", text)
	}
	stored.addServer("cp-2", config.ControlPlaneRole, three)
	if text := remove(); !strings.Contains(text, "API server of cp-2: it has 10.0.0.33,") || !strings.Contains(text, "etcd.external.endpoints") {
		t.Errorf("with an outdated list:\n%s", text)
	}
}
