package kubeadm

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/config"
)

const storedV1beta3 = `apiServer:
  extraArgs:
    v: "2"
  timeoutForControlPlane: 7m0s
apiVersion: kubeadm.k8s.io/v1beta3
certificatesDir: /etc/kubernetes/pki
clusterName: kubernetes
controllerManager: {}
dns: {}
etcd:
  external:
    caFile: /ca
    certFile: /crt
    endpoints:
    - https://etcd:2379
    keyFile: /key
featureGates:
  EtcdLearnerMode: false
  PublicKeysECDSA: true
imageRepository: registry.k8s.io
kind: ClusterConfiguration
kubernetesVersion: v1.30.9
networking:
  dnsDomain: cluster.local
  serviceSubnet: 10.96.0.0/12
scheduler: {}
`

func validStored(t *testing.T, text string) *config.Cluster {
	t.Helper()
	docs, err := DecodeStored("kubeadm-config", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	c := &docs.Init.Cluster
	c.Default()
	if problems := c.Validate(); len(problems) > 0 {
		t.Fatal(problems)
	}
	return c
}

func TestV1beta3IsStoredAsItWas(t *testing.T) {
	c := validStored(t, storedV1beta3)
	data, err := EncodeStored(c)
	if diff := cmp.Diff(storedV1beta3, string(data)); diff != "" {
		t.Errorf("%v: -want +got\n%s", err, diff)
	}
	c.APIServer.ExtraArgs = append(c.APIServer.ExtraArgs, config.Arg{Name: "v", Value: "3"})
	if _, err := EncodeStored(c); !errors.As(err, new(*config.InvalidError)) {
		t.Errorf("a repeated argument would be lost: %v", err)
	}
}

func TestUpgradeDropsGatesButNotTheirEffect(t *testing.T) {
	c := validStored(t, storedV1beta3)
	c.SetVersion("v1.37.1")
	data, err := EncodeStored(c)
	if text := string(data); strings.Contains(text, "featureGates") || !strings.Contains(text, "encryptionAlgorithm: ECDSA-P256") {
		t.Errorf("%v:\n%s", err, text)
	}
}

func TestEveryStoredVersionLoads(t *testing.T) {
	for version, installs := range map[string]bool{"v1.24.17": false, "v1.33.1": true, "v1.99.0": false} {
		c := validStored(t, strings.NewReplacer("v1.30.9", version, "EtcdLearnerMode", "Unheard").Replace(storedV1beta3))
		if problems := c.InstallProblems(); (len(problems) == 0) != installs {
			t.Errorf("%s: %v", version, problems)
		}
	}
}

func TestSameKubelet(t *testing.T) {
	for more, same := range map[string]bool{
		"crashLoopBackOff: {}": true, "imageMaximumGCAge: 0s": true, "logging: {verbosity: 0}": true,
		"evictionHard: {}": false, "failSwapOn: false": false, "logging: {verbosity: 2}": false, "unknown: 0": false,
	} {
		if SameKubelet([]byte("maxPods: 9\n"), []byte("maxPods: 9\n"+more)) != same {
			t.Errorf("%s: want %t", more, same)
		}
	}
}
