package app_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// portReads are the methods of the ports that change nothing. A method that
// is not here counts as one that changes something.
var portReads = map[string][]string{
	"internal/port/host": {"ReadFile", "ReadHead", "Stat", "List", "ReadDir", "Open", "MountPoints", "Probe", "Services", "Status"},
	"internal/port/kube": {"Get", "List", "Watch", "Raw"},
	"internal/port/cri":  {"Version", "Status", "ImageExists", "Containers", "Logs", "Sandboxes"},
	"etcd":               {"Members", "Health", "Serves", "Probe", "Count", "Read"},
}

const module = "github.com/hactl/hactl/"

// TestAppChangesNothing keeps the rule that only phases change the machine
// and the cluster: neither cmd nor app and the packages in it call a changing
// method of a port.
func TestAppChangesNothing(t *testing.T) {
	fset := token.NewFileSet()
	for path, info := range typecheck(t, fset) {
		t.Run(strings.TrimPrefix(path, module), func(t *testing.T) { changesNothing(t, fset, info) })
	}
}

func changesNothing(t *testing.T, fset *token.FileSet, info *types.Info) {
	var calls []string
	for selector, s := range info.Selections {
		f, ok := s.Obj().(*types.Func)
		if !ok || f.Pkg() == nil {
			continue
		}
		reads, port := portReads[strings.TrimPrefix(f.Pkg().Path(), module)]
		receiver := f.Signature().Recv()
		if !port || receiver == nil || !types.IsInterface(receiver.Type()) || slices.Contains(reads, f.Name()) {
			continue
		}
		at := fset.Position(selector.Pos())
		calls = append(calls, fmt.Sprintf("%s: %s", at, f.FullName()))
	}
	slices.Sort(calls)
	for _, c := range calls {
		t.Errorf("%s changes something: move the call into a phase", c)
	}
}

// typecheck checks cmd, app and the packages in them, without tests, against the
// export data that the go command has.
func typecheck(t *testing.T, fset *token.FileSet) map[string]*types.Info {
	t.Helper()
	c := exec.Command("go", "list", "-export", "-deps", "-json=ImportPath,Dir,Export,GoFiles", "./...", "../cmd")
	c.Env = append(os.Environ(), "CGO_ENABLED=0") // as the binary is built, so that nothing is compiled again
	out, err := c.Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	exports := map[string]string{}
	sources := map[string][]string{}
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		var p struct {
			ImportPath, Dir, Export string
			GoFiles                 []string
		}
		if err := d.Decode(&p); err != nil {
			t.Fatal(err)
		}
		exports[p.ImportPath] = p.Export
		own := strings.TrimPrefix(p.ImportPath, module)
		layer, _, _ := strings.Cut(own, "/")
		if (layer == "cmd" || layer == "app") && own != "app/apptest" {
			for _, f := range p.GoFiles {
				sources[p.ImportPath] = append(sources[p.ImportPath], filepath.Join(p.Dir, f))
			}
		}
	}
	for port := range portReads {
		if exports[module+port] == "" {
			t.Fatalf("there is no port %s", port)
		}
	}
	for _, pkg := range []string{"cmd/bootstrap", "app/bootstrap"} {
		if len(sources[module+pkg]) == 0 {
			t.Fatalf("go list finds no file of %s", pkg)
		}
	}
	lookup := func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) }
	config := types.Config{Importer: importer.ForCompiler(fset, "gc", lookup)}
	checked := map[string]*types.Info{}
	for path, names := range sources {
		var files []*ast.File
		for _, name := range names {
			f, err := parser.ParseFile(fset, name, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, f)
		}
		info := &types.Info{Selections: map[*ast.SelectorExpr]*types.Selection{}}
		if _, err := config.Check(path, fset, files, info); err != nil {
			t.Fatal(err)
		}
		checked[path] = info
	}
	return checked
}
