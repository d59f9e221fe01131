package webhooks

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func TestADeadWebhookIsJudgedByItsSelectors(t *testing.T) {
	const (
		configMaps = `"rules": [{"operations": ["CREATE"], "apiGroups": [""], "resources": ["configmaps", "namespaces"]}]`
		nodes      = `"rules": [{"operations": ["UPDATE"], "apiGroups": [""], "resources": ["nodes"]}]`
		nowhere    = `, "namespaceSelector": {"matchLabels": {"team": "none"}}`
		inShop     = `, "namespaceSelector": {"matchLabels": {"team": "shop"}}`
		unknown    = "not known whether any request needs it"
	)
	for name, c := range map[string]struct{ hook, want string }{
		"Everywhere":      {configMaps + `, "namespaceSelector": {}, "objectSelector": {}`, "refuses [CREATE] of [configmaps namespaces]"},
		"NoNamespace":     {configMaps + nowhere, ""},
		"OneNamespace":    {configMaps + inShop, "namespaces] in shop"},
		"OutsideOfThem":   {nodes + nowhere, "refuses [UPDATE] of [nodes]"},
		"AllResources":    {`"rules": [{"resources": ["*"]}]` + nowhere, "except in namespaces"},
		"AllInNamespaces": {`"rules": [{"resources": ["*"], "scope": "Namespaced"}]` + nowhere, ""},
		"SomeObjects":     {configMaps + inShop + `, "objectSelector": {"matchLabels": {"a": "b"}}`, unknown},
		"Conditions":      {configMaps + `, "matchConditions": [{"expression": "false"}]`, unknown},
	} {
		t.Run(name, func(t *testing.T) {
			api := kubetest.NewMemory()
			if err := api.Set(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "shop", Labels: map[string]string{"team": "shop"}}}); err != nil {
				t.Fatal(err)
			}
			for path, answer := range map[string]string{
				"/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations": `{"items": [{"webhooks": [
					{"clientConfig": {"service": {"namespace": "shop", "name": "gone"}}, ` + c.hook + `}]}]}`,
				"/api/v1": `{"resources": [{"name": "nodes"}, {"name": "namespaces", "kind": "Namespace"}, {"name": "configmaps", "namespaced": true}]}`,
			} {
				api.HandleRaw(path, func() ([]byte, error) { return []byte(answer), nil })
			}
			got := ""
			for _, d := range DeadWebhooks(t.Context(), api) {
				got += strings.Join(d.Evidence, "; ")
			}
			if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
