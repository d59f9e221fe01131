package config

import (
	"strings"

	"github.com/hactl/hactl/config/release"
)

// algorithms judges the settings that choose the algorithm of a key.
func (v *validator) algorithms(c *Cluster) {
	v.algorithm("encryptionAlgorithm", c.EncryptionAlgorithm)
	for _, key := range [][2]string{
		{"clientCertificateKeyAlgorithm", c.KubeletKeys.Client}, {"serverCertificateKeyAlgorithm", c.KubeletKeys.Server},
	} {
		if key[1] != "" && !release.HasKubeletKeys(c.Version) {
			v.add(key[0], "remove it, or add it after an upgrade", "is not a setting of the kubelet in %s", c.Version)
		} else if key[1] != "" {
			v.algorithm(key[0], key[1])
		}
	}
}

func (v *validator) algorithm(field, name string) {
	if strings.HasPrefix(name, "ML-DSA") {
		v.add(field, "use one of "+strings.Join(algorithms, ", ")+", or use kubeadm for this cluster", "is %.20s, and hactl can neither make nor read ML-DSA keys", name)
		return
	}
	oneOf(v, field, name, algorithms)
}
