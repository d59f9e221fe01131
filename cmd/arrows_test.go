package cmd

import (
	"encoding/json"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/hactl/hactl/"

// layers has the top-level folders, from the top. Those of one layer do not import each other.
var layers = [][]string{{"cmd"}, {"app"}, {"phases"}, {"internal"}, {"certs", "etcd", "templates"}, {"config"}, {"docs"}}

const orchestrator = "app/cluster/"

// orchestratorArrows are the packages of hactl cluster, and those of them that each one uses.
// The planner has no way to a host, and its verifier none to the planner.
var orchestratorArrows = map[string][]string{
	"manifest":       nil,
	"spec":           {"manifest"},
	"advice":         nil,
	"running":        nil,
	"failure":        {"advice"},
	"remote":         {"remote"},
	"fleet":          {"advice", "spec", "failure", "remote"},
	"plan/step":      {"spec"},
	"plan/view":      {"manifest", "spec"},
	"plan/verify":    {"advice", "spec", "plan/step", "plan/view"},
	"plan/labeling":  {"spec"},
	"plan/diagnosis": {"advice", "spec", "plan/view", "plan/labeling"},
	"plan/summary":   {"spec", "plan/step", "plan/view", "plan/verify"},
	"plan/trial":     {"spec", "plan/view"},
	"plan":           {"advice", "manifest", "spec", "failure", "plan/step", "plan/view", "plan/verify", "plan/labeling", "plan/diagnosis", "plan/summary", "plan/trial", "running"},
	"observe":        {"advice", "manifest", "spec", "failure", "remote", "fleet", "plan", "plan/step", "plan/view", "plan/verify", "plan/diagnosis"},
	"execute":        {"advice", "spec", "failure", "remote", "fleet", "plan", "plan/step", "plan/view", "plan/diagnosis", "observe", "podcheck", "running"},
	"podcheck":       {"advice", "spec", "failure", "remote", "fleet"},
	"registry":       {"spec"},
	"bundle":         {"manifest", "spec", "failure", "plan", "plan/step", "plan/view", "registry"},
	"export":         {"spec", "remote"},
	"clustertest":    {"manifest", "remote"}, // for tests only
}

func layerOf(pkg string) (top string, layer int) {
	top, _, _ = strings.Cut(pkg, "/")
	return top, slices.IndexFunc(layers, func(folders []string) bool { return slices.Contains(folders, top) })
}

// mayImport reports whether a package of ours may import another one. The
// second result is false for a package that no rule covers.
func mayImport(pkg, to string) (allowed, known bool) {
	top, layer := layerOf(pkg)
	otherTop, otherLayer := layerOf(to)
	name, isOfCluster := strings.CutPrefix(pkg, orchestrator)
	other, isToCluster := strings.CutPrefix(to, orchestrator)
	switch {
	case isOfCluster:
		if _, listed := orchestratorArrows[name]; !listed {
			name, _, _ = strings.Cut(name, "/")
		}
		below, known := orchestratorArrows[name]
		if isToCluster {
			return slices.Contains(below, other), known
		}
		return otherLayer > layer && !strings.HasPrefix(to, "internal/port/"), known
	case isToCluster:
		return pkg+"/" == orchestrator, true
	case top == "phases" && otherTop == "phases": // a family imports only its own parts
		return strings.HasPrefix(to, pkg+"/internal/"), true
	}
	return otherLayer > layer || otherTop == top, layer >= 0
}

func TestArrowsRefuse(t *testing.T) {
	for pkg, to := range map[string]string{
		"config": "internal/state", "etcd": "certs", "internal/node/drain": "phases/node/kubelet", "app/status": "cmd/cli", "phases/lb/lbcheck": "e2e/nodes",
		"phases/etcd/member": "phases/etcd/snapshot", "phases/health": "phases/health/check", "app/node": "app/cluster/spec",
		"app/cluster/plan": "app/cluster/fleet", "app/cluster/plan/verify": "app/cluster/plan", "app/cluster/observe": "internal/port/kube",
	} {
		if allowed, _ := mayImport(pkg, to); allowed {
			t.Errorf("%s may import %s", pkg, to)
		}
	}
}

type listed struct {
	ImportPath string
	Imports    []string
	GoFiles    []string
}

// TestArrows keeps imports running downwards, families apart, and the planner away from the hosts.
func TestArrows(t *testing.T) {
	for _, p := range goList(t, "./...") {
		pkg := strings.TrimPrefix(p.ImportPath, module)
		if strings.HasPrefix(pkg, "e2e") {
			continue // the lab uses the binary
		}
		if _, known := mayImport(pkg, ""); !known {
			t.Errorf("%s: no arrow begins here; add the package to ARCHITECTURE.md and to this test", pkg)
		}
		for _, i := range p.Imports {
			to, ours := strings.CutPrefix(i, module)
			if !ours {
				continue
			}
			if allowed, _ := mayImport(pkg, to); !allowed {
				t.Errorf("%s imports %s, against the arrows of ARCHITECTURE.md: move the code, not the rule", pkg, to)
			}
		}
	}
}

// TestEachUseCaseHasItsCommands keeps one package cmd/NAME for each app/NAME. It exports only the
// constructors of its commands: flags that several of them share belong in cmd/cli.
func TestEachUseCaseHasItsCommands(t *testing.T) {
	exported := regexp.MustCompile(`(?m)^(?:func|type|var|const) [A-Z].*`)
	constructor := regexp.MustCompile(`^func New\w*\(.*\) \*cobra\.Command \{`)
	for _, p := range goList(t, "./app/...") {
		dir, name := path.Split(strings.TrimPrefix(p.ImportPath, module))
		if dir != "app/" || name == "apptest" || name == "cluster" { // cmd's own tests use more of cmd/cluster
			continue
		}
		for _, file := range sources(t, name+"/*.go") {
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, line := range exported.FindAll(source, -1) {
				if !constructor.Match(line) {
					t.Errorf("%s exports more than its commands: %s", file, line)
				}
			}
		}
	}
}

// TestNoKubernetes keeps k8s.io/kubernetes out: only the lab builds it.
func TestNoKubernetes(t *testing.T) {
	for _, p := range goList(t, "-deps", "./cmd/hactl") {
		if strings.HasPrefix(p.ImportPath, "k8s.io/kubernetes") {
			t.Errorf("hactl imports %s", p.ImportPath)
		}
	}
}

// fake matches the declaration of something that only imitates. The
// constructors host.NewMemory and kube.NewMemory are none: they return the
// Overlay that a dry run uses, over nothing, for a cluster that is not there
// yet and for the files of another host.
var fake = regexp.MustCompile(`(?m)^type (Memory|Fake|Mock|Stub)\w*`)

// TestNoFakeShips keeps fakes and conformance suites out of the program.
func TestNoFakeShips(t *testing.T) {
	for _, p := range goList(t, "-deps", "./cmd/hactl") {
		pkg, ours := strings.CutPrefix(p.ImportPath, module)
		if !ours {
			continue
		}
		if strings.HasSuffix(pkg, "test") {
			t.Errorf("hactl imports %s, which is for tests only", pkg)
		}
		for _, f := range p.GoFiles {
			source, err := os.ReadFile(filepath.Join("..", pkg, f))
			if err != nil {
				t.Fatal(err)
			}
			if found := fake.Find(source); found != nil {
				t.Errorf("%s/%s has %q: move it into the package's test package", pkg, f, found)
			}
		}
	}
}

func goList(t *testing.T, args ...string) []listed {
	t.Helper()
	c := exec.Command("go", append([]string{"list", "-json=ImportPath,Imports,GoFiles"}, args...)...)
	c.Dir = ".."
	out, err := c.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var list []listed
	for d := json.NewDecoder(strings.NewReader(string(out))); d.More(); {
		var p listed
		if err := d.Decode(&p); err != nil {
			t.Fatal(err)
		}
		list = append(list, p)
	}
	if len(list) == 0 {
		t.Fatalf("go list %s finds no package", strings.Join(args, " "))
	}
	return list
}
