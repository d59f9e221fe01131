//go:build linux

package build

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
)

// Conformance has the files for Kubernetes' conformance tests.
type Conformance struct {
	Suite  string // e2e.test
	Ginkgo string // runs Suite in several processes
	Images string // stand-ins for the tests' images, as an archive for "ctr images import"
	// Storage is that of a registry with the lab's images and the stand-ins.
	Storage string
	List    string // conformance.yaml, in which Kubernetes names the tests
}

// ImageNames returns all images that the suite knows. The conformance tests use only some.
func (c Conformance) ImageNames(ctx context.Context) ([]string, error) {
	names, err := exec.CommandContext(ctx, c.Suite, "--list-images").Output()
	if err != nil {
		return nil, fmt.Errorf("e2e.test --list-images: %w", err)
	}
	return strings.Fields(string(names)), nil
}

// EnsureConformance builds what is missing of them. Their module has the versions of the
// lab's Kubernetes, so that both share compiled packages.
func EnsureConformance(ctx context.Context, o Options) (Conformance, error) {
	bare, err := EnsureBare(ctx, o)
	if err != nil {
		return Conformance{}, err
	}
	b, err := newBuilder(ctx, o)
	if err != nil {
		return Conformance{}, err
	}
	c := component{
		name: "conformance", dir: filepath.Join(b.module, "e2e", "components", "conformance"), pin: "k8s.io/kubernetes",
		programs: map[string]string{
			"./suite":                                  "e2e.test",
			"github.com/onsi/ginkgo/v2/ginkgo":         "ginkgo",
			"k8s.io/kubernetes/test/images/agnhost":    "agnhost",
			"k8s.io/kubernetes/test/images/nonewprivs": "nnp",
			"k8s.io/sample-apiserver":                  "sample-apiserver",
		},
		ldflags: kubernetesFlags,
	}
	programs, err := b.buildAlone(ctx, c)
	if err != nil {
		return Conformance{}, err
	}
	if _, err := c.goOutput(ctx, "mod", "download", c.pin); err != nil { // until then, it has no directory
		return Conformance{}, err
	}
	source, err := c.goOutput(ctx, "list", "-m", "-f", "{{.Dir}}", c.pin)
	if err != nil {
		return Conformance{}, err
	}
	tests := filepath.Join(strings.TrimSpace(source), "test")
	built := Conformance{
		Suite:  filepath.Join(programs, "e2e.test"),
		Ginkgo: filepath.Join(programs, "ginkgo"),
		List:   filepath.Join(tests, "conformance/testdata/conformance.yaml"),
	}
	names, err := built.ImageNames(ctx)
	if err != nil {
		return Conformance{}, err
	}
	parts := standInParts{programs: programs, sources: filepath.Join(tests, "images")}
	built.Storage, err = b.standInStorage(ctx, names, parts, bare.Mirror.Images)
	if err != nil {
		return Conformance{}, err
	}
	built.Images = filepath.Join(built.Storage, standInArchive)
	return built, nil
}
