package membership_test

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/internal/etcd/membership"
)

// The directory of etcd's data is the one on the node, however the manifest spells it.
func TestPodDataDir(t *testing.T) {
	const flag, mount = "command: [etcd, --data-dir=/var/lib/etcd], ", "volumeMounts: [{name: a, mountPath: /var/lib/etcd}]"
	for name, c := range map[string]struct{ container, want string }{
		"Moved":    {flag + mount, "/disk"},
		"Args":     {"command: [etcd, --data-dir=/x], args: [--data-dir, /var/lib/etcd/new], " + mount, "/disk/new"},
		"Variable": {"env: [{name: ETCD_DATA_DIR, value: /var/lib/etcd}], " + mount, "/disk"},
		"SubPath":  {flag + "volumeMounts: [{name: a, mountPath: /var/lib/etcd/, subPath: one}]", "/disk/one"},
		"Nested":   {flag + "volumeMounts: [{name: b, mountPath: /var/lib}, {name: a, mountPath: /var}]", "/other/etcd"},
		"Prefix":   {flag + "volumeMounts: [{name: a, mountPath: /var/lib/et}]", "/var/lib/etcd"},
	} {
		pod := &corev1.Pod{}
		err := yaml.UnmarshalStrict([]byte(`
metadata: {name: etcd}
spec:
  volumes: [{name: a, hostPath: {path: /disk}}, {name: b, hostPath: {path: /other}}]
  containers: [{name: backup, command: [backup, --data-dir=/backup]}, {name: etcd, `+c.container+`}]`), pod)
		if got := membership.PodFlags(pod)("data-dir"); err != nil || got != c.want {
			t.Errorf("%s: got %s, %v; want %s", name, got, err, c.want)
		}
	}
}
