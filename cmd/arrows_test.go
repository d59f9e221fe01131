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

// leaves know nothing of phases.
var leaves = []string{"certs", "etcd", "etcd/peer", "templates", "templates/staticpod", "templates/patch", "templates/loadbalancer", "config", "config/kubeadm"}

// groups are the packages with the use cases of a group of commands, and the
// other groups that each of them uses.
var groups = map[string][]string{
	"app/bootstrap":  {"app/check"},
	"app/check":      nil,
	"app/certs":      nil,
	"app/lb":         nil,
	"app/reset":      nil,
	"app/token":      nil,
	"app/etcd":       nil,
	"app/encryption": nil,
	"app/node":       {"app/etcd", "app/lb", "app/repair", "app/status", "app/upgrade"},
	"app/status":     {"app/etcd", "app/repair", "app/upgrade"},
	"app/repair":     {"app/bootstrap", "app/check", "app/etcd"},
	"app/upgrade":    {"app/certs", "app/lb"},
	"app/autorenew":  {"app/certs", "app/repair", "app/upgrade"},
	"app/datastore":  {"app/bootstrap"},
	"app/recover":    {"app/bootstrap", "app/etcd"},
	"app/apptest":    {"app/bootstrap"}, // for tests only
}

// subcommands are the packages of cmd that take commands from others, and those others.
var subcommands = map[string][]string{
	"cmd/node":      {"cmd/bootstrap", "cmd/check", "cmd/repair", "cmd/upgrade"},
	"cmd/datastore": {"cmd/etcd"},
}

const orchestrator = "app/cluster/internal/"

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
	"execute":        {"advice", "spec", "failure", "remote", "fleet", "plan", "plan/step", "plan/view", "plan/diagnosis", "observe", "proof", "running"},
	"proof":          {"advice", "spec", "failure", "remote", "fleet"},
	"registry":       {"spec"},
	"bundle":         {"manifest", "spec", "failure", "plan", "plan/step", "plan/view", "registry"},
	"export":         {"spec", "remote"},
	"clustertest":    {"manifest", "remote"}, // for tests only
}

// mayImport reports whether a package of ours may import another one. The
// second result is false for a package that no rule covers.
func mayImport(pkg, to string) (allowed, known bool) {
	leaf := slices.Contains(leaves, to)
	engine := to == "phases"
	port := strings.HasPrefix(to, "phases/port/")
	shared := strings.HasPrefix(to, "phases/shared/")
	group := strings.HasPrefix(to, "app/")
	uses, isGroup := groups[pkg]
	switch {
	case strings.HasPrefix(pkg, "internal/"): // the ground floor
		return strings.HasPrefix(to, "internal/") || leaf, true
	case strings.HasPrefix(to, "internal/"):
		return true, true
	case pkg == "phases/internal/outage": // shared logic that is not promised
		return engine || port || shared || leaf, true
	case strings.HasPrefix(pkg, "phases/internal/"):
		return engine || port || leaf, true
	case strings.HasPrefix(to, "phases/internal/"):
		return strings.HasPrefix(pkg, "phases/") && !strings.HasPrefix(pkg, "phases/port/"), true
	case strings.HasPrefix(pkg, orchestrator):
		name := strings.TrimPrefix(pkg, orchestrator)
		if _, listed := orchestratorArrows[name]; !listed {
			name, _, _ = strings.Cut(name, "/")
		}
		below, known := orchestratorArrows[name]
		if other, inside := strings.CutPrefix(to, orchestrator); inside {
			return slices.Contains(below, other), known
		}
		// Families only lend their result types and pure functions.
		return engine || leaf || strings.HasPrefix(to, "config/") || strings.HasPrefix(to, "phases/") && !port, known
	case pkg == "app/cluster":
		return !strings.HasPrefix(to, "cmd") && !strings.HasPrefix(to, "e2e"), true
	case to == "app/cluster", strings.HasPrefix(to, orchestrator):
		return strings.HasPrefix(pkg, "cmd/") && to == "app/cluster", true
	case strings.HasPrefix(pkg, "app/") && strings.Contains(pkg, "/internal/"): // like shared logic, for one group
		return engine || port || shared || leaf, true
	case strings.HasPrefix(to, pkg+"/internal/"), isGroup && strings.HasPrefix(to, "app/internal/"):
		return true, true
	case pkg == "docs", pkg == "cmd/internal/page":
		return to == "docs", true
	case pkg == "cmd/internal/dist":
		return to == "cmd" || to == "cmd/internal/manual", true
	case pkg == "cmd/hactl":
		return slices.Contains([]string{"cmd", "cmd/cli", "app"}, to), true
	case slices.Contains(subcommands[pkg], to):
		return true, true
	case pkg == "cmd" || strings.HasPrefix(pkg, "cmd/"):
		return group || slices.Contains([]string{"app", "phases", "config", "config/kubeadm", "cmd/cli", "cmd/render"}, to) || pkg == "cmd" && strings.HasPrefix(to, "cmd/"), true
	case pkg == "app", isGroup:
		return !strings.HasPrefix(to, "cmd") && !strings.HasPrefix(to, "e2e") && (!group || slices.Contains(uses, to)), true
	case pkg == "phases", pkg == "certs", pkg == "etcd", pkg == "config":
		return false, true
	case pkg == "config/goldentest", pkg == "config/fuzztest": // for tests only
		return false, true
	case pkg == "etcd/etcdtest", pkg == "etcd/peer":
		return to == "etcd", true
	case pkg == "config/kubeadm":
		return slices.Contains([]string{"config", "config/kubeadm/document", "config/kubeadm/wire"}, to), true
	case pkg == "config/kubeadm/document", pkg == "config/kubeadm/wire":
		return to == "config", true
	case pkg == "config/kubeadm/kubeadmtest":
		return to == "config" || to == "config/kubeadm", true
	case strings.HasPrefix(pkg, "templates"):
		return slices.Contains([]string{"config", "templates/form", "templates/staticpod", "templates/patch"}, to), true
	case strings.HasPrefix(pkg, "phases/port/"):
		return engine || port, true
	case strings.HasPrefix(pkg, "phases/shared/"):
		return engine || port || shared || leaf, true
	case strings.HasPrefix(pkg, "phases/"): // a family
		return engine || port || shared || leaf, true
	}
	return false, false
}

type listed struct {
	ImportPath string
	Imports    []string
	GoFiles    []string
}

// TestArrows keeps cmd → groups → app → families → shared → port → engine, and all of
// them → {certs, etcd, templates} → config.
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
	for group := range groups {
		name := strings.TrimPrefix(group, "app/")
		if name == "apptest" || path.Base(name) == "autorenew" { // for tests only; a part of cmd/certs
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
