package loadbalancer

import (
	"net/netip"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func TestRemainingPeers(t *testing.T) {
	api := kubetest.NewMemory()
	b := &OnNode{API: func() kube.API { return api }}
	down, gone := netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.0.0.3")
	after := func(added kube.Object, want ...netip.Addr) {
		t.Helper()
		if err := api.Set(added); err != nil {
			t.Fatal(err)
		}
		if got := b.remainingPeers(t.Context(), []netip.Addr{down, gone}); !slices.Equal(got, want) {
			t.Errorf("peers %v, want %v", got, want)
		}
	}
	role := map[string]string{config.ControlPlaneRole: ""}
	after(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-2", Labels: role}}, down, gone)
	after(&corev1.Pod{Spec: corev1.PodSpec{NodeName: "cp-2"}, ObjectMeta: metav1.ObjectMeta{
		Namespace: "kube-system", Name: "kube-apiserver-cp-2",
		Labels:      map[string]string{"component": "kube-apiserver", "tier": "control-plane"},
		Annotations: map[string]string{roster.APIServerAddress: "10.0.0.2:6443"},
	}}, down)
	after(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "unknown-address", Labels: role}}, down, gone)
}
