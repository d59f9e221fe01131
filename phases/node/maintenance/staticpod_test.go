package maintenance

import "testing"

func TestManifestsThatTheKubeletReads(t *testing.T) {
	const pod = "kind: Pod\nmetadata: {name: vip}\nspec: {containers: [{name: vip}]}\n"
	for text, reads := range map[string]bool{
		pod:                   true,
		"\ufeff---\r\n" + pod: true,
		`{"kind": "Pod", "metadata": {"name": "vip"}, "spec": {"containers": [{"name": "vip"}]}}`: true,
		"{kind: Pod, metadata: {name: vip}, spec: {containers: [{name: vip}]}}":                   false,
		"kind: DaemonSet\nmetadata: {name: vip}\n":                                                false,
		"": false,
	} {
		if _, err := decodePod([]byte(text)); (err == nil) != reads {
			t.Errorf("%q: %v", text, err)
		}
	}
}
