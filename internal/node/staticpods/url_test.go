package staticpods

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

// A probe that was written by hand has the kubelet's defaults, and a sidecar's does not count.
func TestEditedProbe(t *testing.T) {
	pod := &corev1.Pod{}
	err := yaml.Unmarshal([]byte(`
metadata: {name: etcd}
spec:
  containers:
  - {name: sidecar, startupProbe: {httpGet: {port: 80}}}
  - {name: etcd, startupProbe: {httpGet: {port: 2381, path: health}}}`), pod)
	if got := HealthURL(pod); err != nil || got != "http://127.0.0.1:2381/health" {
		t.Errorf("got %q, %v", got, err)
	}
}
