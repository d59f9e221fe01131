package kubeadm

import (
	"fmt"
	"strings"
	"testing"
)

func TestKeyAlgorithms(t *testing.T) {
	const file = `apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: %s
encryptionAlgorithm: %s
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
serverCertificateKeyAlgorithm: %s
`
	for settings, want := range map[[3]string]string{
		{"v1.38.0", "RSA-2048", "RSA-4096"}:  "",
		{"v1.37.1", "RSA-2048", "RSA-4096"}:  "is not a setting of the kubelet in v1.37.1",
		{"v1.38.0", "ML-DSA-65", "RSA-4096"}: "neither make nor read ML-DSA",
		{"v1.38.0", "RSA-2048", "ML-DSA-44"}: "neither make nor read ML-DSA",
	} {
		docs, err := LoadShared("file", fmt.Appendf(nil, file, settings[0], settings[1], settings[2]))
		if err != nil || want != "" {
			if want == "" || !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s: %v, want %q", settings, err, want)
			}
			continue
		}
		if stored, err := EncodeKubelet(&docs.Init.Cluster); err != nil || !strings.Contains(string(stored), "\nserverCertificateKeyAlgorithm: RSA-4096\n") {
			t.Errorf("%v, stored:\n%s", err, stored)
		}
	}
}
