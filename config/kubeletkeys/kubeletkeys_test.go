package kubeletkeys

import (
	"testing"

	"github.com/hactl/hactl/config"
)

func TestOnlyChosenAlgorithmsAreSet(t *testing.T) {
	c := config.Cluster{KubeletKeys: config.KubeletKeys{Server: "RSA-4096"}}
	k := Join(&c)
	if k.ClientCertificateKeyAlgorithm != nil || c.Kubelet.ServerCertificateKeyAlgorithm != nil {
		t.Errorf("the client's algorithm is set, or the cluster was changed: %+v", c.Kubelet)
	}
	if rest, keys := Split(*k); keys != c.KubeletKeys || rest.ServerCertificateKeyAlgorithm != nil {
		t.Errorf("got %+v, and %v was left; want %+v", keys, rest.ServerCertificateKeyAlgorithm, c.KubeletKeys)
	}
}
