package nodeinfo

import "testing"

func TestValuesLeaveSecretsOut(t *testing.T) {
	for _, c := range []struct {
		setting, from, to string
		isNoted           bool
	}{
		{"sysctl vm.swappiness", "60", "1", true},
		{"sysctl vm.swappiness", "1", "1", false},
		{"sysctl net.ipv4.tcp_fastopen_key", "00000000-00000000", "a1b2c3d4-00000000", false},
		{"sysctl net.ipv6.conf.all.stable_secret", "", "2001:db8::1", false},
		{"the kubelet's --manifest-url-header", "Authorization:hunter2", "", false},
		{"the kubelet's --authentication-token-webhook", "", "true", true},
		{"the proxy", "http://me:hunter2@proxy:3128", "http://proxy:3128", false},
		{"the proxy", "me:hunter2@proxy:3128", "http://proxy:3128", false},
		{"the kubelet's --pod-infra-container-image", "pause:3.9", "pause:3.10@sha256:0123", true},
		{"registry docker.io", "", "https://mirror/v2?sig=hunter2", false},
	} {
		var values Values
		values.Note(c.setting, c.from, c.to)
		if _, isNoted := values[c.setting]; isNoted != c.isNoted {
			t.Errorf("%+v: got %v", c, values)
		}
	}
}
