// Package kubeletkeys moves the algorithms of the kubelet's keys between a KubeletConfiguration
// and config.KubeletKeys, in which the model holds them.
package kubeletkeys

import (
	"cmp"

	kubelet "k8s.io/kubelet/config/v1beta1"
	"k8s.io/utils/ptr"

	"github.com/hactl/hactl/config"
)

// Split takes the algorithms out of a configuration.
func Split(k kubelet.KubeletConfiguration) (kubelet.KubeletConfiguration, config.KubeletKeys) {
	keys := config.KubeletKeys{
		Client: string(ptr.Deref(k.ClientCertificateKeyAlgorithm, "")),
		Server: string(ptr.Deref(k.ServerCertificateKeyAlgorithm, "")),
	}
	k.ClientCertificateKeyAlgorithm, k.ServerCertificateKeyAlgorithm = nil, nil
	return k, keys
}

// Join returns a copy of the cluster's KubeletConfiguration that has the algorithms.
func Join(c *config.Cluster) *kubelet.KubeletConfiguration {
	k := c.Kubelet.DeepCopy()
	k.ClientCertificateKeyAlgorithm = cmp.Or(algorithm(c.KubeletKeys.Client), k.ClientCertificateKeyAlgorithm)
	k.ServerCertificateKeyAlgorithm = cmp.Or(algorithm(c.KubeletKeys.Server), k.ServerCertificateKeyAlgorithm)
	return k
}

func algorithm(name string) *kubelet.CertificateKeyAlgorithmType {
	if name == "" {
		return nil
	}
	return new(kubelet.CertificateKeyAlgorithmType(name))
}
