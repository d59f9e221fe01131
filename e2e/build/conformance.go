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
	List   string // conformance.yaml, in which Kubernetes names the tests
	// ImageNames are all images that Suite knows. The conformance tests use only some.
	ImageNames []string
	// Images is the storage of a registry with the lab's images, and stand-ins for the tests' own.
	Images string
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
	names, err := exec.CommandContext(ctx, built.Suite, "--list-images").Output()
	if err != nil {
		return Conformance{}, fmt.Errorf("e2e.test --list-images: %w", err)
	}
	built.ImageNames = strings.Fields(string(names))
	parts := standInParts{programs: programs, sources: filepath.Join(tests, "images")}
	built.Images, err = b.standInStorage(ctx, built.ImageNames, parts, bare.Mirror.Images)
	return built, err
}
