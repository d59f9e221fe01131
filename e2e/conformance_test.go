//go:build linux && e2e && soak

package e2e

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

const (
	// networkConformance selects the conformance tests of SIG Network.
	networkConformance = `\[sig-network\].*\[Conformance\]`
	// networkConformanceTests is their number in Kubernetes v1.37.1, see
	// test/conformance/testdata/conformance.yaml.
	networkConformanceTests = 47
)

// excludedConformance has the reason for each test that is not run.
var excludedConformance = map[string]string{
	"EndpointSlice should create Endpoints and EndpointSlices for Pods matching a Service": "its pods need the image of nginx",
	"EndpointsController should create Endpoints for Pods matching a Service":              "its pods need the image of nginx",
}

// TestConformance runs Kubernetes' conformance tests of SIG Network on the cluster of
// stacked.yaml. It adds a second worker, so that pods talk across nodes.
func TestConformance(t *testing.T) {
	suite, err := build.EnsureConformance(t.Context(), build.Options{Progress: os.Stderr})
	fatalIf(t, err)
	programs, err := build.Ensure(t.Context(), build.Options{})
	fatalIf(t, err)
	f := startFleet(t, nodes.Options{Name: "conformance", Bare: true, ControlPlanes: 3, Workers: 2}, "stacked")
	f.file += "- {name: worker-2, address: 10.0.0.22}\n"
	// All nodes share one disk. If etcd has to wait for it, the load balancers
	// close the suite's connections, and it does not repeat its requests.
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		must(t, f.Node(name), "mount", "-t", "tmpfs", "-o", "mode=700", "etcd", "/var/lib/etcd")
	}
	f.change(t, "apply")
	if !f.cluster(t, "kubeconfig >admin.conf", 0) {
		t.FailNow()
	}
	each(t, []*nodes.Node{f.Node("worker-1"), f.Node("worker-2")}, func(n *nodes.Node) error {
		if err := n.CopyTo(t.Context(), suite.Images, "/root/images.tar", 0o600); err != nil {
			return err
		}
		_, err := n.Run(t.Context(), "ctr", "-n", "k8s.io", "images", "import", "--local", "/root/images.tar")
		return err
	})
	for _, program := range []string{suite.Suite, suite.Ginkgo, filepath.Join(programs.NodeLayer, "usr/bin/kubectl")} {
		fatalIf(t, f.laptop.CopyTo(t.Context(), program, "/usr/local/bin/"+filepath.Base(program), 0o755))
	}
	if t.Failed() {
		return
	}

	passed := 0
	specs := runConformance(t, f.laptop)
	for _, s := range specs {
		switch reason := s.exclusion(); {
		case reason != "":
			t.Logf("excluded: %s: %s", s.name(), reason)
		case s.State == "passed":
			passed++
		default:
			t.Errorf("%s: %s: %s", s.State, s.name(), s.Failure.Message)
		}
	}
	t.Logf("%d of the %d conformance tests of SIG Network ran and passed; %d are excluded", passed, len(specs), len(excludedConformance))
	if want := networkConformanceTests - len(excludedConformance); passed < want {
		t.Errorf("want at least %d", want)
	}
}

// ginkgoSpec is a test in Ginkgo's JSON report.
type ginkgoSpec struct {
	ContainerHierarchyTexts []string
	LeafNodeText, State     string
	Failure                 struct{ Message string }
}

func (s ginkgoSpec) name() string {
	return strings.Join(strings.Fields(strings.Join(s.ContainerHierarchyTexts, " ")+" "+s.LeafNodeText), " ")
}

// exclusion returns why the test is not run, or "".
func (s ginkgoSpec) exclusion() string {
	for name, reason := range excludedConformance {
		if strings.Contains(s.name(), name) {
			return reason
		}
	}
	return ""
}

// runConformance runs the suite on the laptop, and returns every test that networkConformance
// selects, whether it ran or not.
func runConformance(t *testing.T, laptop *nodes.Node) []ginkgoSpec {
	t.Helper()
	argv := []string{
		"ginkgo", "--procs=4", "--no-color", "--silence-skips", "--timeout=40m",
		"--output-dir=/root", "--json-report=report.json", "--focus=" + networkConformance,
	}
	for _, name := range slices.Sorted(maps.Keys(excludedConformance)) {
		argv = append(argv, "--skip="+regexp.QuoteMeta(name))
	}
	argv = append(argv, "/usr/local/bin/e2e.test", "--", "--kubeconfig=/root/admin.conf", "--provider=skeleton")
	ginkgo, err := laptop.Command(t.Context(), argv...)
	fatalIf(t, err)
	ginkgo.Stdout = t.Output()
	ginkgo.Stderr = ginkgo.Stdout
	if err := ginkgo.Run(); err != nil {
		t.Error("ginkgo:", err)
	}
	var reports []struct{ SpecReports []ginkgoSpec }
	fatalIf(t, json.Unmarshal([]byte(must(t, laptop, "cat", "/root/report.json")), &reports))
	if len(reports) != 1 {
		t.Fatalf("the report has %d suites", len(reports))
	}
	selected := regexp.MustCompile(networkConformance)
	return slices.DeleteFunc(reports[0].SpecReports, func(s ginkgoSpec) bool { return !selected.MatchString(s.name()) })
}
