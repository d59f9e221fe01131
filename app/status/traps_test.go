package status

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
)

// deadWebhook is a cluster that admits no pod.
type deadWebhook struct{ kube.API }

func (deadWebhook) Admit(context.Context, *corev1.Pod) error {
	return apierrors.NewInternalError(errors.New(`failed calling webhook "policy.example.com"`))
}

func TestTraps(t *testing.T) {
	apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
		manifest := string(w.Read(apptest.EtcdManifest))
		w.File(apptest.EtcdManifest+".bak", manifest, 0o600)
		w.File(apptest.EtcdManifest, strings.Replace(manifest, "path: /var/lib/etcd", "path: /srv/etcd", 1), 0o600)
		w.File("/var/lib/etcd/member/wal/0.wal", string(etcdtest.LogHead(1, 7)), 0o600) // of another cluster
		ports := w.Ports()
		ports.DialAPI = func(host.Files, string, []string) kube.API { return deadWebhook{w.API} }
		r, err := Status(t.Context(), &app.App{Ports: ports}, Input{})
		if err != nil || r.Healthy || len(r.Findings) != 2 {
			t.Fatalf("%+v, %v", r, err)
		}
		var text strings.Builder
		if err := r.Text(&text); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"etcd.yaml.bak", "policy.example.com", "etcd uses /srv/etcd"} {
			if got := text.String(); !strings.Contains(got, want) {
				t.Errorf("%q is not in %s", want, got)
			}
		}
	})
}

func TestEditedCluster(t *testing.T) {
	const server = config.ManifestsDir + "/kube-apiserver.yaml"
	for want, c := range map[string]struct {
		edit    func(*apptest.Trio)
		healthy bool
	}{
		"kubeadm-config is missing": {edit: func(w *apptest.Trio) { w.Without(&corev1.ConfigMap{ObjectMeta: inSystem("kubeadm-config")}) }},
		"kubelet-config is missing": {edit: func(w *apptest.Trio) { w.Without(&corev1.ConfigMap{ObjectMeta: inSystem("kubelet-config")}) }},
		"config.yaml":               {edit: func(w *apptest.Trio) { w.File("/var/lib/kubelet/config.yaml", "port: [", 0o644) }},
		"static pods from /srv": {edit: func(w *apptest.Trio) {
			w.File("/etc/default/kubelet", "KUBELET_EXTRA_ARGS=--pod-manifest-path=/srv", 0o644)
		}},
		"no DaemonSet": {func(w *apptest.Trio) { w.Without(&appsv1.DaemonSet{ObjectMeta: inSystem("kube-proxy")}) }, true},
		server: {func(w *apptest.Trio) {
			w.File(server, strings.Replace(string(w.Read(server)), "250m", "300m", 1), 0o600)
		}, true},
	} {
		apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
			c.edit(w)
			r, err := Status(t.Context(), &app.App{Ports: w.Ports()}, Input{ManualChanges: true})
			if err != nil {
				t.Fatal(err)
			}
			if got := fmt.Sprint(r.Findings, r.Advice.Texts()); r.Healthy != c.healthy || !strings.Contains(got, want) {
				t.Errorf("healthy: %t, want %q in %s", r.Healthy, want, got)
			}
		})
	}
}
