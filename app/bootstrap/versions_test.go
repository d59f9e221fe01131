package bootstrap_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/node/nodefiles"
)

func initOfVersion(version string) bootstrap.InitInput {
	in := apptest.Input()
	in.Config.Cluster.Version, in.Config.Node.IgnorePreflight = version, []string{"KubeletVersion"}
	return in
}

func TestInitRefusesUnknownVersions(t *testing.T) {
	for _, version := range []string{"v1.29.4", "v1.99.0"} {
		synctest.Test(t, func(t *testing.T) {
			w := apptest.NewWorld(t)
			before := w.Snapshot()
			_, _, err := w.Init(t.Context(), initOfVersion(version), nil)
			if err == nil || !strings.Contains(err.Error(), release.Range()) || !cmp.Equal(before, w.Snapshot()) {
				t.Errorf("%s: %v\n%s", version, err, cmp.Diff(before, w.Snapshot()))
			}
		})
	}
}

func TestInitWarnsOfWeakEtcd(t *testing.T) {
	for repository, want := range map[string]bool{"registry.k8s.io": false, "example.com": true} {
		synctest.Test(t, func(t *testing.T) {
			in := initOfVersion("v1.36.5")
			in.Config.Cluster.ImageRepository = repository
			_, log, err := apptest.NewWorld(t).Init(t.Context(), in, nil)
			if err != nil || log.Warns("etcd.local.imageTag") != want {
				t.Errorf("%s: %v; want a warning: %t", repository, err, want)
			}
		})
	}
}

// kubeadm v1.34 also installs v1.33, with its own probes and its own etcd.
func TestManifestsOfAnotherKubeadmStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		write := func(version string) {
			in := initOfVersion(version)
			in.Only = []string{"etcd", "control-plane"}
			w.Must(in)
		}
		write("v1.34.3")
		for _, file := range nodefiles.Manifests() {
			w.File(file, strings.ReplaceAll(string(w.Read(file)), "v1.34.3", "v1.33.4"), 0o600)
		}
		before := w.Snapshot()
		write("v1.33.4")
		if diff := cmp.Diff(before, w.Snapshot()); diff != "" {
			t.Errorf("-before +after\n%s", diff)
		}
	})
}

func TestJoinFollowsAnOlderCluster(t *testing.T) {
	for _, input := range []func() bootstrap.JoinInput{apptest.Plane, apptest.Worker} {
		synctest.Test(t, func(t *testing.T) {
			first, in := initOfVersion("v1.32.3"), input()
			first.Config.Cluster.Running.Etcd = "3.7.2-1" // the etcd in memory reports 3.7
			in.Config.Node.IgnorePreflight = first.Config.Node.IgnorePreflight
			w := apptest.NewJoinWorldOf(t, first)
			binding := &rbacv1.ClusterRoleBinding{ObjectMeta: metav1.ObjectMeta{Name: "kubeadm:apiserver-kubelet-client"}}
			w.First.Without(binding)
			w.MustJoin(in)
			n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-2"}}
			if err := w.API.Get(t.Context(), n); err != nil || n.Annotations["kubeadm.alpha.kubernetes.io/cri-socket"] == "" {
				t.Errorf("kubeadm finds no socket in %v: %v", n.Annotations, err)
			}
			if in.Config.ControlPlane == nil {
				return
			}
			if manifest := string(w.Read(w.Host, apptest.EtcdManifest)); !strings.Contains(manifest, "etcd:3.7.2-1") {
				t.Errorf("want the etcd of the other member:\n%s", manifest)
			}
			if err := w.API.Get(t.Context(), binding); err != nil {
				t.Error("the new API server may not call kubelets:", err)
			}
		})
	}
}

func TestJoinRefusesVersionsThatDoNotFit(t *testing.T) {
	for name, c := range map[string]struct{ stored, edited, says string }{
		"TooOld":      {"v1.37.1", "v1.29.4", "join with kubeadm"},
		"TooNew":      {"v1.37.1", "v1.99.0", "use a newer hactl"},
		"StaleConfig": {"v1.37.1", "v1.35.4", "would run v1.35.4 beside v1.37.1"},
		"StaleEtcd":   {"  local:\n", "  local:\n    imageTag: 3.5.21-0\n", "would run etcd 3.5.21-0 beside 3.7"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := apptest.NewJoinWorld(t)
			cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "kubeadm-config"}}
			if err := w.API.Get(t.Context(), cm); err != nil {
				t.Fatal(err)
			}
			cm.Data["ClusterConfiguration"] = strings.Replace(cm.Data["ClusterConfiguration"], c.stored, c.edited, 1)
			if err := w.API.Set(cm); err != nil {
				t.Fatal(err)
			}
			before := w.Everything()
			_, _, err := w.Join(t.Context(), apptest.Plane(), nil)
			if err == nil || !strings.Contains(fmt.Sprint(err, app.Explain(err).Fix.Texts()), c.says) {
				t.Errorf("%s: got %v, want %q", name, err, c.says)
			}
			if diff := cmp.Diff(before, w.Everything()); diff != "" {
				t.Errorf("%s: -before +after\n%s", name, diff)
			}
		})
	}
}
