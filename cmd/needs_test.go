package cmd

import (
	"go/ast"
	goparser "go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/app/lb"
	"github.com/hactl/hactl/app/node"
	"github.com/hactl/hactl/app/reset"
	"github.com/hactl/hactl/app/upgrade"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/internal/workflow"
)

// phasePaths are the paths of all phases.
func phasePaths() map[string]bool {
	paths := map[string]bool{}
	add(paths, bootstrap.InitPhases())
	add(paths, bootstrap.JoinPhases())
	add(paths, reset.Phases())
	add(paths, upgrade.UpgradeApplyPhases())
	add(paths, etcd.InitPhases())
	add(paths, etcd.JoinPhases())
	add(paths, etcd.DefragPhases())
	add(paths, lb.InstallPhases())
	add(paths, node.RemovePhases())
	return paths
}

func add[S any](paths map[string]bool, list []workflow.Phase[S]) {
	workflow.Walk(list, func(path string, _ *workflow.Phase[S]) { paths[path] = true })
}

// What a phase needs stands at the phase: neither app nor cmd has a map or a
// list of phases by their paths, which a rename would silently empty.
func TestNoListOfPhasePaths(t *testing.T) {
	paths := phasePaths()
	commands(newCommand(&cli.Program{}), func(c *cobra.Command) { // the name of a flag means something else in a list
		c.Flags().VisitAll(func(f *pflag.Flag) { delete(paths, f.Name) })
	})
	if !paths["control-plane/apiserver"] || len(paths) < 60 {
		t.Fatalf("only %d phases are found", len(paths))
	}
	for _, pattern := range []string{"*.go", "*/*.go", "../app/*.go"} {
		for _, file := range sources(t, pattern) {
			set := token.NewFileSet()
			f, err := goparser.ParseFile(set, file, nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			ast.Inspect(f, func(n ast.Node) bool {
				lit, ok := n.(*ast.CompositeLit)
				if !ok {
					return true
				}
				for _, e := range lit.Elts {
					if path := elementOf(lit.Type, e); paths[path] {
						t.Errorf("%s: the phase %q stands in a list: say it at the phase, see workflow.Phase", set.Position(e.Pos()), path)
					}
				}
				return true
			})
		}
	}
}

// sources returns the files that match the pattern, without tests.
func sources(t *testing.T, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(pattern)
	files = slices.DeleteFunc(files, func(file string) bool { return strings.HasSuffix(file, "_test.go") })
	if err != nil || len(files) == 0 {
		t.Fatalf("no file matches %s (%v)", pattern, err)
	}
	return files
}

// elementOf is the string that an element of a map has as its key, or that an
// element of a list is; "" if it is none.
func elementOf(of, e ast.Expr) string {
	switch of.(type) {
	case *ast.MapType:
		if kv, ok := e.(*ast.KeyValueExpr); ok {
			e = kv.Key
		}
	case *ast.ArrayType:
	default:
		return ""
	}
	lit, ok := e.(*ast.BasicLit)
	if !ok || lit.Kind != token.STRING {
		return ""
	}
	s, _ := strconv.Unquote(lit.Value)
	return s
}

// Every flag is described in the tables of cli, and nowhere else; what is described
// there is a flag of a command.
func TestFlagsAreDescribedOnce(t *testing.T) {
	var all strings.Builder
	for _, file := range slices.Concat(sources(t, "*.go"), sources(t, "*/*.go")) {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasPrefix(file, "cli/flags") || file == "cli/bind.go" {
			continue
		}
		all.Write(data)
		if at := regexp.MustCompile(`Flags\(\)\.\w+VarP?\(|\bs\.\w+VarP?\(`).FindIndex(data); at != nil {
			t.Errorf("%s describes a flag: do it in cli/flags.go", file)
		}
	}
	for key := range cli.Descriptions {
		if !strings.Contains(all.String(), strconv.Quote(key)) {
			t.Errorf("no command has flag %q", key)
		}
	}
}
