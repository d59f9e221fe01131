package token

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func TestSignLive(t *testing.T) {
	cases := map[string]struct {
		reason string
		data   map[string]string // of cluster-info; nil: there is none
		usage  string
		want   int // keys
	}{
		"Signs":     {"what a node reads is signed at once", map[string]string{infoKey: "conf", "jws-kubeconfig-others": "x"}, "signing", 3},
		"Again":     {"another token had the same ID", map[string]string{infoKey: "conf", "jws-kubeconfig-abcdef": "x"}, "signing", 2},
		"OtherUse":  {"a token that signs nothing", map[string]string{infoKey: "conf"}, "authentication", 1},
		"NoContent": {"nothing to sign", map[string]string{"other": "x"}, "signing", 1},
		"None":      {"the cluster has no cluster-info", nil, "signing", 0},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			api := kubetest.NewMemory()
			cm := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-public", Name: infoConfigMap}, Data: c.data}
			if c.data != nil {
				if err := api.Set(cm); err != nil {
					t.Fatal(err)
				}
			}
			tokens := []config.Token{{Value: "abcdef.0123456789abcdef", Usages: []string{c.usage}}}
			if err := signLive(t.Context(), api, signLimit, tokens); err != nil {
				t.Fatal(err)
			}
			live := &corev1.ConfigMap{ObjectMeta: cm.ObjectMeta}
			_ = api.Get(t.Context(), live) // absent in one case
			if len(live.Data) != c.want || live.Data["jws-kubeconfig-abcdef"] == "x" {
				t.Errorf("%s: cluster-info has %v, want %d keys", c.reason, live.Data, c.want)
			}
		})
	}
}
