package upgrade

import (
	"maps"
	"strings"
	"testing"
)

const handMadeAlgorithm = "serverCertificateKeyAlgorithm: RSA-4096\n"

func TestUpgradeKeepsAHandMadeKeyAlgorithm(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.File(kubeletFile, string(p.Read(kubeletFile))+handMadeAlgorithm, 0o600)
		_, err := p.upgradeWith(UpgradeInput{Version: "v1.38.0"})
		if file := string(p.Read(kubeletFile)); err != nil || !strings.Contains(file, handMadeAlgorithm) {
			t.Errorf("%v, the kubelet's file:\n%s", err, file)
		}
	})
}

func TestUpgradeRefusesAKeyAlgorithmThatTheKubeletLacks(t *testing.T) {
	onPlane(t, func(t *testing.T, p *plane) {
		p.File(kubeletFile, string(p.Read(kubeletFile))+handMadeAlgorithm, 0o600)
		before := p.Snapshot()
		err := p.upgrade()
		if err == nil || !strings.Contains(err.Error(), "serverCertificateKeyAlgorithm") || !maps.Equal(before, p.Snapshot()) {
			t.Errorf("got %v, want a refusal that names the field and changes nothing", err)
		}
	})
}
