//go:build linux

package build

import (
	"path/filepath"
	"testing"
)

func TestConformanceIsOfTheLabsKubernetes(t *testing.T) {
	versions := make(map[string]string)
	for _, name := range []string{"kubernetes", "conformance"} {
		version, err := component{dir: filepath.Join(repository, "e2e/components", name), pin: "k8s.io/kubernetes"}.version()
		if err != nil {
			t.Fatal(err)
		}
		versions[name] = version
	}
	if versions["kubernetes"] != versions["conformance"] {
		t.Errorf("the modules require different releases: %v", versions)
	}
}
