package kubelet_test

import (
	"regexp"
	"testing"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases/node/kubelet"
	"github.com/hactl/hactl/templates/patch"
)

func TestPatchesSeeTheAlgorithmsOfKeys(t *testing.T) {
	line := regexp.MustCompile(`clientCertificateKeyAlgorithm.*`)
	for operations, want := range map[string]string{
		`[{"op":"add","path":"/maxPods","value":50}]`:                                   "clientCertificateKeyAlgorithm: RSA-4096",
		`[{"op":"replace","path":"/clientCertificateKeyAlgorithm","value":"RSA-2048"}]`: "clientCertificateKeyAlgorithm: RSA-2048",
		`[{"op":"remove","path":"/clientCertificateKeyAlgorithm"}]`:                     "",
	} {
		c := load(t, "default")
		c.Cluster.Version, c.Cluster.KubeletKeys.Client = "v1.38.0", "RSA-4096"
		m := newMachine(t, c)
		var err error
		if m.task.Patches, err = patch.Parse(map[string][]byte{"kubeletconfiguration+json.json": []byte(operations)}); err != nil {
			t.Fatal(err)
		}
		if _, _, err := m.run(t, kubelet.StartPhase()); err != nil {
			t.Fatal(err)
		}
		data, err := m.ReadFile(t.Context(), config.KubeletDir+"/config.yaml")
		if got := string(line.Find(data)); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", operations, got, err, want)
		}
	}
}
