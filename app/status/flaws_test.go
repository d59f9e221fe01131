package status

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/health"
)

func TestFlawsAreAdviceWithTheirCure(t *testing.T) {
	apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
		x := &session{m: app.NewMachine(w.Ports(), false)}
		flannel := &appsv1.DaemonSet{ObjectMeta: inSystem(podnetwork.ObjectName)}
		flannel.Spec.Template.Spec.Containers = []corev1.Container{{Name: "flannel", Image: "ghcr.io/flannel-io/flannel:v0.28.11"}}
		if err := w.API.Set(flannel); err != nil {
			t.Fatal(err)
		}
		s := &health.Status{Report: &health.Report{}, Advice: faults.Words(x.podNetworkFlaws(t.Context(), w.API)...)}
		s.Etcd.Members = []health.Member{{Name: "cp-1", Version: "3.6.8"}, {Name: "cp-2", Version: "3.6.14"}, {Name: "cp-3"}}
		x.reportEtcdFlaws(t.Context(), s)
		s.Etcd.External = true
		x.reportEtcdFlaws(t.Context(), s)
		if len(s.Advice) != 3 || len(s.Findings) > 0 || !strings.HasPrefix(s.Advice.Texts()[1], "etcd 3.6.8 on cp-1 does not") {
			t.Fatalf("advice: %q; findings: %v", s.Advice.Texts(), s.Findings)
		}
		for i, cure := range []string{"software: {flannel: v0.29.0}", "etcd: {local: {imageTag: 3.6.18-0}}", "software: {etcd: 3.6.18}"} {
			if !strings.Contains(s.Advice.Texts()[i], cure) {
				t.Errorf("%q lacks %q", s.Advice.Texts()[i], cure)
			}
		}
	})
}

func TestAPinThatHoldsEtcdBackIsNamed(t *testing.T) {
	for tag, want := range map[string]string{
		"3.7.5-0":  "",
		"3.7.9-0":  "",
		"patched":  "",
		"3.7.3-0":  "behind 3.7.5; apply the configuration without it, so that upgrades can move etcd",
		"3.6.18-0": "and then run on each control plane: hactl upgrade etcd",
	} {
		apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
			stored := &corev1.ConfigMap{ObjectMeta: inSystem("kubeadm-config")}
			if err := w.API.Get(t.Context(), stored); err != nil || pinnedEtcd(t.Context(), w.API) != nil {
				t.Fatalf("without a tag: %v, %q", err, pinnedEtcd(t.Context(), w.API))
			}
			const key, local = "ClusterConfiguration", "  local:\n"
			stored.Data[key] = strings.Replace(stored.Data[key], local, local+"    imageTag: "+tag+"\n", 1)
			if err := w.API.Set(stored); err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(pinnedEtcd(t.Context(), w.API), ""); !strings.HasSuffix(got, want) || want == "" && got != "" {
				t.Errorf("%s: got %q, want %q", tag, got, want)
			}
		})
	}
}
