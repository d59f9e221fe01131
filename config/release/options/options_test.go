package options

import (
	"testing"

	"github.com/hactl/hactl/config/release"
)

func TestEveryReleaseIsGenerated(t *testing.T) {
	for _, r := range release.All() {
		for _, program := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet"} {
			if s, ok := Of(program, r.Version); !ok || s.RefusesGate("AllAlpha", true) != "" {
				t.Errorf("%s %s is missing: run the generator", program, r.Version)
			}
		}
		if s, _ := Of("kubelet", r.Version); s.HasFlag("pod-infra-container-image") != r.Traits.Has(release.SandboxFlag) {
			t.Errorf("%s: the table and the kubelet disagree about the sandbox flag", r.Version)
		}
		for flag := range release.Etcd(r.Etcd).Flags() {
			if s, _ := Of(Etcd, r.Etcd); !s.HasFlag(flag) {
				t.Errorf("etcd %s does not have --%s", r.Etcd, flag)
			}
		}
	}
}

func TestFormatRoundTrips(t *testing.T) {
	if Parse(text).String() != text {
		t.Error("a run of the generator would change the lists of other versions")
	}
}

func TestFlags(t *testing.T) {
	for _, c := range []struct {
		program, version, flag string
		has                    bool
	}{
		{"kube-controller-manager", "v1.37.1", "concurrent_rc_syncs", true},
		{"kube-controller-manager", "v1.37.1", "concurrent-rc-syncs", true},
		{"kubelet", "v1.37.1", "log-json-split-stream", true},
		{"kube-apiserver", "v1.32.9", "cloud-provider", true},
		{"kube-apiserver", "v1.33.0", "cloud-provider", false},
		{Etcd, "3.6.8-0", "experimental-compaction-batch-limit", true},
		{Etcd, "3.7.0-0", "experimental-compaction-batch-limit", false},
		{Etcd, "3.7.0-0", "data_dir", false},
	} {
		if s, _ := Of(c.program, c.version); s.HasFlag(c.flag) != c.has {
			t.Errorf("want %+v", c)
		}
	}
}
