package publish

import (
	"errors"
	"testing"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
)

func TestFetchCluster(t *testing.T) {
	const head = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\n"
	cases := map[string]struct {
		reason, content string
		endpoint        string // "-": a fault
	}{
		"Own":     {"of a cluster of this version", head + "controlPlaneEndpoint: lb:6443\nkubernetesVersion: v1.37.1\n", "lb:6443"},
		"Old":     {"of a version that hactl does not install", head + "controlPlaneEndpoint: lb\nkubernetesVersion: v1.31.0\n", "lb"},
		"Newer":   {"it has a field that this hactl does not know", head + "controlPlaneEndpoint: lb\nnewField: {a: 1}\n", "lb"},
		"Garbage": {"it is no YAML", "{", "-"},
		"Other":   {"it is another kind", "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ResetConfiguration\n", "-"},
		"Empty":   {"the key is missing", "", "-"},
		"None":    {"upload-config was skipped", "none", "-"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			api := kubetest.NewMemory()
			if c.content != "none" {
				if err := api.Set(keptCluster.configMap([]byte(c.content))); err != nil {
					t.Fatal(err)
				}
			}
			got, err := FetchCluster(t.Context(), api)
			var fault *faults.Fault
			if errors.As(err, &fault) != (c.endpoint == "-") {
				t.Fatalf("%s: %v", c.reason, err)
			}
			if err == nil && (got.ControlPlaneEndpoint.String() != c.endpoint || got.CertificatesDir != config.DefaultCertsDir) {
				t.Errorf("%s: %+v", c.reason, got)
			}
		})
	}
}
