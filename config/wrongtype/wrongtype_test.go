package wrongtype

import (
	"strings"
	"testing"

	kubelet "k8s.io/kubelet/config/v1beta1"
	"sigs.k8s.io/yaml"
)

func TestLocate(t *testing.T) {
	for text, want := range map[string]string{
		"syncFrequency: 5":                              `field "syncFrequency": `,
		"authentication: {webhook: {cacheTTL: [1]}}":    `field "authentication.webhook.cacheTTL": `,
		"registerWithTaints: [{key: a, timeAdded: 12}]": `field "registerWithTaints.timeAdded": `,
		"maxPods: many":                                 "", // the error has the field
		"- a":                                           "",
		"a: [":                                          "",
	} {
		err := yaml.Unmarshal([]byte(text), new(kubelet.KubeletConfiguration))
		located := Locate[kubelet.KubeletConfiguration]([]byte(text), err)
		if added, _ := strings.CutSuffix(located.Error(), err.Error()); added != want {
			t.Errorf("%s: %q was added, want %q", text, added, want)
		}
	}
}
