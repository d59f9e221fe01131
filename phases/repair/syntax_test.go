package repair

import (
	"fmt"
	"strings"
	"testing"
)

func TestAValueOfTheWrongTypeIsNamed(t *testing.T) {
	const container = "spec:\n  containers:\n  - name: etcd\n"
	kubelet := func(text string) verdict { return judgeKubeletConfig("config.yaml", []byte(text)) }
	pod := func(text string) verdict { return judgeManifest([]byte(text)) }
	for want, got := range map[string]verdict{
		"line 1: maxPods":                 kubelet("maxPods: many\n"),
		"line 2: syncFrequency":           kubelet("maxPods: 5\nsyncFrequency: 5\n"),
		"line 1: clusterDNS":              kubelet("clusterDNS:\n- a: b\n"),
		"its content":                     kubelet("- a\n"),
		"line 4: spec.containers.command": pod(container + "    command:\n    - etcd\n    - --name: a\n"),
		"line 6: spec.containers.livenessProbe.httpGet.port": pod(container + "    livenessProbe:\n      httpGet:\n        port: [1]\n"),
		"line 3: metadata.annotations.example.com/a":         pod("metadata:\n  annotations:\n    example.com/a: [b]\n"),
	} {
		if !strings.Contains(fmt.Sprint(got), ": "+want+" has the wrong type") {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}
