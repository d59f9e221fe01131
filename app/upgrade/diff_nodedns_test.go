package upgrade

import (
	"strings"
	"testing"
	"testing/synctest"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/failover"
)

func TestACopyOfAnEditOfCoreDNSIsNoManualChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		in := apptest.Input()
		in.Config.Cluster.Failover = config.FailoverFast
		if _, _, err := w.Init(t.Context(), in, nil); err != nil {
			t.Fatal(app.Explain(err))
		}
		deployment := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "coredns"}}
		set := &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: failover.DNSName}}
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(app.Explain(err))
			}
		}
		must(w.API.Get(t.Context(), deployment))
		must(w.API.Get(t.Context(), set))
		addZone := func(pod *corev1.PodSpec) {
			files := pod.Volumes[0].ConfigMap
			files.Items = append(files.Items, corev1.KeyToPath{Key: "shop.server", Path: "shop.server"})
		}
		differs := func(in DiffInput, want string) {
			t.Helper()
			r, err := Diff(t.Context(), &app.App{Ports: w.Ports()}, in, func(string) {}, apptest.Silent)
			must(err)
			var names []string
			for _, it := range r.Differences {
				names = append(names, it.Name)
			}
			if got := strings.Join(names, ", "); got != want || len(r.Problems) > 0 {
				t.Errorf("these differ: %q, want %q: %v", got, want, r.Problems)
			}
		}

		addZone(&set.Spec.Template.Spec)
		must(w.API.Update(t.Context(), set))
		differs(DiffInput{}, "DaemonSet kube-system/"+failover.DNSName)

		addZone(&deployment.Spec.Template.Spec)
		must(w.API.Update(t.Context(), deployment))
		differs(DiffInput{}, "Deployment kube-system/coredns")
		differs(DiffInput{Drop: true, Names: []string{"Deployment kube-system/coredns"}}, "")
		differs(DiffInput{}, "")
	})
}
