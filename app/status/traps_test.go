package status

import (
	"context"
	"errors"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/port/kube"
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
