package kubeadm

import (
	"testing"
)

const ownHeader = "apiVersion: hactl.io/v1alpha1\nkind: HighAvailability\n"

func TestProfileAndEncryptionAreStoredAsGiven(t *testing.T) {
	for fields, encrypts := range map[string]bool{
		"renewCertificates: true\n":                     false,
		"profile: default\n":                            false,
		"profile: hardened\n":                           true,
		"secretsEncryption: true\n":                     true,
		"profile: hardened\nsecretsEncryption: false\n": false,
	} {
		docs, err := Load("ha.yaml", []byte(ownHeader+fields))
		if err != nil {
			t.Fatal(err)
		}
		if got := docs.WantsEncryption(); got != encrypts {
			t.Errorf("%q: WantsEncryption() = %t", fields, got)
		}
		if stored, err := EncodeOwn(&docs.HighAvailability); err != nil || string(stored) != ownHeader+fields {
			t.Errorf("%q is stored as %q, %v", fields, stored, err)
		}
	}
}

func TestUnknownProfileIsRefused(t *testing.T) {
	const cluster = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n---\n"
	for _, other := range []string{"", cluster} {
		if _, err := LoadShared("ha.yaml", []byte(other+ownHeader+"profile: hardend\n")); err == nil {
			t.Errorf("a misspelled profile is accepted after %q", other)
		}
	}
}
