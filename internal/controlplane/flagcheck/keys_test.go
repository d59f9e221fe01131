package flagcheck_test

import (
	"strings"
	"testing"

	kubelet "k8s.io/kubelet/config/v1beta1"

	"github.com/hactl/hactl/config"
)

func TestPatchedAlgorithmsOfKeys(t *testing.T) {
	for _, tc := range []struct{ version, algorithm, want string }{
		{"v1.38.0", "RSA-2048", ""},
		{"v1.38.0", "ML-DSA-65", "neither make nor read"},
		{"v1.38.0", "nonsense", "nonsense"},
		{"v1.37.1", "RSA-2048", "is not a setting of the kubelet in v1.37.1"},
	} {
		n := node(func(c *config.Init) { c.Cluster.Version = tc.version })
		n.Kubelet = n.Config.Cluster.Kubelet.DeepCopy()
		n.Kubelet.ClientCertificateKeyAlgorithm = new(kubelet.CertificateKeyAlgorithmType(tc.algorithm))
		got := strings.Join(lines(n.Judge().Problems), "\n")
		if (got == "") != (tc.want == "") || !strings.Contains(got, tc.want) {
			t.Errorf("%s with %s: got %q, want %q", tc.version, tc.algorithm, got, tc.want)
		}
	}
}
