package check

import (
	"testing"

	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/yaml"
)

func TestVendorPolicySelects(t *testing.T) {
	for _, c := range []struct {
		policy string
		want   selection
	}{
		{`{spec: {types: [Ingress]}}`, selected},
		{`{spec: {selector: "all()"}}`, selected},
		{`{spec: {selector: "all()", namespaceSelector: "team == 'a'"}}`, maybeSelected},
		{`{metadata: {namespace: shop}, spec: {selector: "all()"}}`, notSelected},
		{`{spec: {endpointSelector: {}}}`, selected},
		{`{spec: {endpointSelector: {matchLabels: {app: shop}}}}`, notSelected},
		{`{spec: {endpointSelector: {matchLabels: {"reserved:health": ""}}}}`, notSelected},
		{`{specs: [{endpointSelector: {matchLabels: {"k8s:io.kubernetes.pod.namespace": kube-system}}}]}`, selected},
		{`{spec: {endpointSelector: {matchExpressions: [{key: io.kubernetes.pod.namespace, operator: NotIn, values: [kube-system]}]}}}`, notSelected},
		{`{spec: {endpointSelector: {matchLabels: {io.cilium.k8s.namespace.labels.team: a}}}}`, maybeSelected},
		{`{spec: {nodeSelector: {}}}`, maybeSelected},
	} {
		var p vendorPolicy
		if err := yaml.Unmarshal([]byte(c.policy), &p); err != nil {
			t.Fatal(err)
		}
		if got := p.selects("kube-system", labels.Set{runLabel: "a"}); got != c.want {
			t.Errorf("%s: got %d, want %d", c.policy, got, c.want)
		}
	}
}
