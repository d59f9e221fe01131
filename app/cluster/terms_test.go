package cluster_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/cmd"
	"github.com/hactl/hactl/internal/faults"
)

var (
	thisMachine = regexp.MustCompile(`\b[Tt]his (machine|node|host|control plane)\b`)
	anyFlag     = regexp.MustCompile(`(?:^|[ (])--([a-z][a-z0-9-]*)`)
	// wholeCommand matches a program with its arguments, which are right on the host where it runs.
	wholeCommand = regexp.MustCompile(`\b(hactl|kubeadm|kubectl|helm|crictl|etcdctl|systemctl|journalctl|firewall-cmd) ` +
		`([^,;:\n]|[,:][^ ])*`)
)

// ofOtherPrograms are words about a flag that only shares its name with one of a node command, and parts of command lines.
var ofOtherPrograms = []string{
	"set --advertise-address and --secure-port in", "KUBELET_KUBECONFIG_ARGS=", " --cert-dir X",
}

// flagsOfNodes returns the flags that only node commands have. Those of the commands that write a file do not count,
// because no host advises them.
func flagsOfNodes() map[string]bool {
	isOfNodes := map[string]bool{}
	var shared []string
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		path := c.CommandPath()
		writesFile := path == "hactl cluster new" || path == "hactl cluster bundle"
		c.InheritedFlags() // adds them to Flags
		c.Flags().VisitAll(func(f *pflag.Flag) {
			switch {
			case !strings.HasPrefix(path, "hactl cluster"):
				isOfNodes[f.Name] = true
			case !writesFile:
				shared = append(shared, f.Name)
			}
		})
		for _, sub := range c.Commands() {
			visit(sub)
		}
	}
	visit(cmd.Tree())
	for _, name := range shared {
		delete(isOfNodes, name)
	}
	return isOfNodes
}

// nodeTerm returns the first words of a fix that mean nothing on the operator's machine, or "".
func nodeTerm(fix string, isOfNodes map[string]bool) string {
	if slices.ContainsFunc(ofOtherPrograms, func(words string) bool { return strings.Contains(fix, words) }) {
		return ""
	}
	for _, m := range anyFlag.FindAllStringSubmatch(wholeCommand.ReplaceAllString(fix, ""), -1) {
		if isOfNodes[m[1]] {
			return "--" + m[1]
		}
	}
	return thisMachine.FindString(fix)
}

// eachSource parses the files below a directory of the module, without tests and their helpers.
func eachSource(t *testing.T, dir string, use func(path string, file *ast.File)) {
	noError(t, filepath.WalkDir(filepath.Join("../..", dir), func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (strings.HasSuffix(path, "test") || entry.Name() == "testdata"):
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err == nil {
			use(strings.TrimPrefix(path, "../../"), file)
		}
		return err
	}))
}

// sentences returns the texts of several words below a node. X stands for what is only known at run time.
func sentences(root ast.Node) (list []string) {
	ast.Inspect(root, func(n ast.Node) bool {
		e, is := n.(ast.Expr)
		if !is {
			return true
		}
		text := joined(e)
		if len(strings.Fields(text)) < 2 {
			return true
		}
		list = append(list, text)
		return false
	})
	return list
}

func joined(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value) // numbers have no words
		return text
	case *ast.BinaryExpr:
		if e.Op == token.ADD {
			return joined(e.X) + joined(e.Y)
		}
	}
	return "X"
}

// Any text of a node command may end up in a fix, so all of them are tried as one.
func TestNoFixOfAHostKeepsTheTermsOfNodeCommands(t *testing.T) {
	isOfNodes := flagsOfNodes()
	reworded := 0
	for _, dir := range []string{"app", "certs", "config", "etcd", "internal", "phases"} {
		eachSource(t, dir, func(path string, file *ast.File) {
			if strings.HasPrefix(path, "app/cluster/") {
				return
			}
			for _, text := range sentences(file) {
				if nodeTerm(text, isOfNodes) == "" {
					continue
				}
				reworded++
				fixes := advice.Of("cp-1").Fixes(faults.Offer(faults.Say(text), faults.Here.Run(text, "df").Then(text)))
				for _, fix := range fixes.Texts() {
					if term := nodeTerm(fix, isOfNodes); term != "" {
						t.Errorf("%s: the operator would read %q in %q; list a new flag in advice/fields.go", path, term, fix)
						break
					}
				}
			}
		})
	}
	if reworded < 500 {
		t.Errorf("found only %d texts with such terms", reworded)
	}
}

var fixName = regexp.MustCompile(`(?i)fix|advice|hint`)

// fixesIn returns the parts of a node that are fixes, by the names of functions, fields and variables.
func fixesIn(n ast.Node) []ast.Expr {
	switch n := n.(type) {
	case *ast.CallExpr:
		switch name := lastName(n.Fun); {
		case strings.EqualFold(name, "fault") && len(n.Args) > 2:
			return n.Args[2:]
		case name == "problem" && len(n.Args) > 2:
			return n.Args[1:2]
		case name == "Say", name == "With", name == "Advise":
			return n.Args
		}
	case *ast.KeyValueExpr:
		if fixName.MatchString(lastName(n.Key)) {
			return []ast.Expr{n.Value}
		}
	case *ast.AssignStmt:
		if fixName.MatchString(lastName(n.Lhs[0])) {
			return n.Rhs
		}
	case *ast.ValueSpec:
		if fixName.MatchString(n.Names[0].Name) {
			return n.Values
		}
	}
	return nil
}

func lastName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	case *ast.IndexExpr:
		return lastName(e.X)
	}
	return ""
}

// The cluster commands' own fixes pass the same rewording if they concern a host, which must not change them.
func TestNoFixOfAClusterCommandHasTheTermsOfNodeCommands(t *testing.T) {
	isOfNodes := flagsOfNodes()
	found := 0
	eachSource(t, "app/cluster", func(path string, file *ast.File) {
		ast.Inspect(file, func(n ast.Node) bool {
			var texts []string
			for _, e := range fixesIn(n) {
				texts = append(texts, sentences(e)...)
			}
			if f, is := n.(*ast.FuncDecl); is && fixName.MatchString(f.Name.Name) {
				texts = sentences(f)
			}
			for _, fix := range texts {
				found++
				hasOwnFlags := path == "app/cluster/new.go"
				if !hasOwnFlags && (nodeTerm(fix, isOfNodes) != "" || advice.Of("cp-1").Words(fix) != fix) {
					t.Errorf("%s: %q is in the terms of a node command", path, fix)
				}
			}
			return true
		})
	})
	if found < 300 {
		t.Errorf("found only %d fixes", found)
	}
}

func TestFlagsAreReplacedByFieldsThatExist(t *testing.T) {
	listed, err := os.ReadFile("testdata/fields.txt")
	noError(t, err)
	isOfNodes := flagsOfNodes()
	for name, field := range advice.Fields {
		path := regexp.MustCompile(`(?m)^\S+\.` + strings.ReplaceAll(regexp.QuoteMeta(field), `\[\]`, `\.\d+`) + `\s`)
		if !path.Match(listed) || !isOfNodes[name] {
			t.Errorf("--%s is not only a flag of node commands, or the file has no field %s", name, field)
		}
	}
}
