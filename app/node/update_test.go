package node

import (
	"context"
	"errors"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/phases/addons/podnetwork"
)

func TestFlannelChangesOnlyIfItIsUnavailable(t *testing.T) {
	const newer, earlier = "ghcr.io/flannel-io/flannel:v0.29.0", "ghcr.io/flannel-io/flannel:v0.28.11"
	in := UpdateInput{Versions: []string{"flannel=v0.28.11"}, MaxUnavailable: 1, IfUnavailable: true}
	apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
		a := &app.App{Ports: w.Ports()}
		_, err := Update(t.Context(), a, in, apptest.Silent) // the cluster has another network
		must(t, err)
		meta := metav1.ObjectMeta{Name: podnetwork.ObjectName, Namespace: metav1.NamespaceSystem}
		set := &appsv1.DaemonSet{ObjectMeta: meta}
		set.Spec.Template.Spec.Containers = []corev1.Container{{Name: "flannel", Image: newer}}
		set.Status.ObservedGeneration = 100
		must(t, w.API.Set(set, &corev1.ConfigMap{ObjectMeta: meta, Data: map[string]string{"start.sh": ""}}))
		wants := func(image string) {
			t.Helper()
			_, err := Update(t.Context(), a, in, apptest.Silent)
			must(t, errors.Join(err, w.API.Get(t.Context(), set)))
			if got := set.Spec.Template.Spec.Containers[0].Image; got != image {
				t.Errorf("got %s, want %s", got, image)
			}
		}
		wants(newer)
		w.Runtime.SetImages(earlier)
		w.Runtime.OnPull(func(context.Context, string) error { return errors.New("dial tcp: i/o timeout") })
		wants(earlier)
	})
}
