//go:build linux && e2e && soak

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// conformancePart is one of the two parts of Kubernetes' conformance tests.
type conformancePart struct {
	isSerial  bool
	filter    string // in Ginkgo's syntax
	processes int
}

var (
	parallelConformance = conformancePart{filter: "Conformance && !Serial", processes: 8}
	serialConformance   = conformancePart{isSerial: true, filter: "Conformance && Serial", processes: 1}
)

// TestConformance runs the parallel part on the cluster that the README's commands create.
func TestConformance(t *testing.T) {
	c := startConformance(t, "conformance", 1)
	c.createAsInREADME(t)
	c.passes(t, parallelConformance)
}

func TestConformanceSerial(t *testing.T) {
	c := startConformance(t, "conformance-serial", 1)
	c.createAsInREADME(t)
	c.passes(t, serialConformance)
}

// TestConformanceHardened has the hardened profile, which encrypts Secrets, and control planes without pods.
func TestConformanceHardened(t *testing.T) {
	c := startConformance(t, "conformance-hardened", 2)
	var addresses []string
	for _, n := range c.allButLaptop() {
		addresses = append(addresses, n.Address().String())
	}
	c.onLaptop(t, fmt.Sprintf(`hactl cluster new %s --virtual-ip %s/24 >cluster.yaml
		sed -i '/^kind: HighAvailability/a profile: hardened' cluster.yaml
		hactl cluster apply --yes
		hactl cluster kubeconfig --merge`, strings.Join(addresses, " "), nodes.SpareAddress))
	if status := c.onLaptop(t, "hactl cluster encryption status"); !strings.Contains(status, "is enabled on") {
		t.Fatalf("Secrets are not encrypted:\n%s", status)
	}
	c.passes(t, parallelConformance)
}

// conformanceLab has bare hosts, whose registry has the tests' images, and the suite on the laptop.
type conformanceLab struct {
	newcomer
	suite build.Conformance
}

func startConformance(t *testing.T, name string, workers int) conformanceLab {
	t.Helper()
	suite, err := build.EnsureConformance(t.Context(), build.Options{Progress: os.Stderr})
	fatalIf(t, err)
	f := startNewcomer(t, nodes.Options{Name: name, ControlPlanes: 3, Workers: workers, Images: suite.Storage})
	for _, n := range f.allButLaptop() {
		makeFrugal(t, n)
	}
	// All nodes share one disk. If etcd has to wait for it, the load balancers
	// close the suite's connections, and it does not repeat its requests.
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		must(t, f.Node(name), "mount", "-t", "tmpfs", "-o", "mode=700", "etcd", "/var/lib/etcd")
	}
	fatalIf(t, f.laptop.CopyTo(t.Context(), suite.Suite, "/usr/local/bin/e2e.test", 0o755))
	fatalIf(t, f.laptop.CopyTo(t.Context(), suite.Ginkgo, "/usr/local/bin/ginkgo", 0o755))
	return conformanceLab{f, suite}
}

func (c conformanceLab) createAsInREADME(t *testing.T) {
	t.Helper()
	readme := borrowPage(t, c.Lab, "../README.md", "TestLaptopAlone")
	c.forgetHosts(t)
	readme.section(t, "Run")
}

// keepPullsInLab makes the lab's registry the server of every registry that the suite knows. Some tests ask
// for images that do not exist, and containerd would go on from the mirror to the registry itself.
func (c conformanceLab) keepPullsInLab(t *testing.T) {
	t.Helper()
	images, err := c.suite.ImageNames(t.Context())
	fatalIf(t, err)
	registries := []string{"docker.io"}
	for _, image := range images {
		host, _, _ := strings.Cut(image, "/")
		registries = append(registries, host)
	}
	const script = `cd /etc/containerd/certs.d
		for registry; do mkdir -p "$registry"; echo "server = '$HACTL_REGISTRY_MIRROR'" >"$registry/hosts.toml"; done`
	for _, n := range c.allButLaptop() {
		must(t, n, append([]string{"sh", "-ec", script, "sh"}, registries...)...)
	}
}

// passes runs a part of the suite, and checks that hactl finds nothing wrong with the cluster afterwards.
func (c conformanceLab) passes(t *testing.T, part conformancePart) {
	c.keepPullsInLab(t)
	var watching sync.WaitGroup
	defer watching.Wait()
	if !part.isSerial { // those tests taint and fill the nodes
		watching.Go(func() { c.staysCalm(t) })
	}
	specs := c.runSuite(t, part)
	watching.Wait()
	passed := 0
	for _, spec := range specs {
		if spec.State != "passed" {
			t.Errorf("%s: %s: %s", spec.State, spec.name(), spec.Failure.Message)
			continue
		}
		passed++
		if spec.NumAttempts > 1 {
			t.Logf("passed only when repeated: %s", spec.name())
		}
	}
	listed := c.countListed(t, part)
	t.Logf("%d of %d conformance tests passed", passed, listed)
	if passed != listed {
		t.Errorf("want all %d that Kubernetes lists", listed)
	}
	t.Log(c.onLaptop(t, "hactl cluster check 2>&1; hactl cluster status 2>&1; hactl cluster plan --exit-code 2>&1"))
}

// staysCalm asks for the status 50 times while the tests break their own pods, Services and webhooks.
func (c conformanceLab) staysCalm(t *testing.T) {
	const runs, pause = 50, 8 * time.Second
	alarms := 0
	for range runs {
		time.Sleep(pause)
		r, err := c.laptop.Run(t.Context(), "env", "-C", "/root", "hactl", "cluster", "status")
		if err != nil {
			alarms++
			t.Errorf("status raises an alarm: %v\n%s", err, r.Stdout)
		}
	}
	t.Logf("%d of %d runs of status raised an alarm", alarms, runs)
}

// countListed returns how many tests of that part Kubernetes' own list has.
func (c conformanceLab) countListed(t *testing.T, part conformancePart) int {
	t.Helper()
	list, err := os.ReadFile(c.suite.List)
	fatalIf(t, err)
	var tests []struct{ Codename string }
	fatalIf(t, yaml.Unmarshal(list, &tests))
	count := 0
	for _, test := range tests {
		if strings.Contains(test.Codename, "[Serial]") == part.isSerial {
			count++
		}
	}
	return count
}

// ginkgoSpec is an entry of Ginkgo's JSON report.
type ginkgoSpec struct {
	ContainerHierarchyTexts           []string
	LeafNodeType, LeafNodeText, State string
	NumAttempts                       int
	Failure                           struct{ Message string }
}

func (s ginkgoSpec) name() string {
	return strings.Join(strings.Fields(strings.Join(s.ContainerHierarchyTexts, " ")+" "+s.LeafNodeText), " ")
}

// runSuite returns the tests that have run. Each failure is repeated once.
func (c conformanceLab) runSuite(t *testing.T, part conformancePart) []ginkgoSpec {
	t.Helper()
	ginkgo, err := c.laptop.Command(t.Context(), "env", "GOGC=400", "ginkgo", fmt.Sprint("--procs=", part.processes),
		"--label-filter="+part.filter, "--flake-attempts=2", "--timeout=60m",
		"--no-color", "--silence-skips", "--output-dir=/root", "--json-report=report.json",
		"/usr/local/bin/e2e.test", "--", "--kubeconfig=/root/.kube/config", "--provider=skeleton")
	fatalIf(t, err)
	ginkgo.Stdout = t.Output()
	ginkgo.Stderr = ginkgo.Stdout
	if err := ginkgo.Run(); err != nil {
		t.Error("ginkgo:", err)
	}
	var reports []struct{ SpecReports []ginkgoSpec }
	fatalIf(t, json.Unmarshal([]byte(must(t, c.laptop, "cat", "/root/report.json")), &reports))
	if len(reports) != 1 {
		t.Fatalf("the report has %d suites", len(reports))
	}
	return slices.DeleteFunc(reports[0].SpecReports, func(s ginkgoSpec) bool { return s.LeafNodeType != "It" || s.State == "skipped" })
}
