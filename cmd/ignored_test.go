package cmd

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/cmd/cli"
)

// TestUnusedFlags parses command lines without running them. The last flag of each has no effect,
// unless the words after "|" are added.
func TestUnusedFlags(t *testing.T) {
	warnings := func(h *cli.Program, line string) string {
		c, rest, err := newCommand(h).Find(strings.Fields(line))
		if err := cmp.Or(err, c.ParseFlags(rest)); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		return strings.Join(cli.UnusedFlags(c, c.Flags().Args()), "\n")
	}
	for _, c := range []string{
		"certs renew all --config=c --kubeconfig=k | --config=",
		"config print join-defaults --component-configs=KubeletConfiguration",
		"config print init-defaults --kubeconfig=k",
		"config validate --kubeconfig=k",
		"diff --allow-outage | --drop",
		"endpoint set lb --forget-old --virtual-ip=10.0.0.100 | --forget-old=false",
		"etcd credentials export --cert-extra-sans=a | --for-member=b",
		"etcd join a --runtime=systemd --image-repository=r | --runtime=static-pod",
		"etcd snapshot save --s3-region=r | s3://bucket/a",
		"etcd snapshot list --s3-region=r | --directory=s3://bucket",
		"init --shared-secret-ttl=1h | --shared-secret-file=f",
		"init --allow-existing-etcd-data | --config=c",
		"join --certificate-key-file=f | --control-plane",
		"join --discovery-file=f --discovery-token-ca-cert-hash=h | --discovery-file=",
		"kubeconfig user --token=t --validity-period=1h | --token=",
		"lb install haproxy --priority=1",
		"lb render nginx --check=tcp",
		"lb sync haproxy --unicast | --own-server=a",
		"node prepare --print-urls --replace-kubelet | --print-urls=false",
		"recover --identity=f | --snapshot=s",
		"upgrade diff --context-lines=1",
		"upgrade plan --print-config",
		"upgrade node --drain-timeout=1m | --drain",
	} {
		line, more, _ := strings.Cut(c, " |")
		flag, _, _ := strings.Cut(line[strings.LastIndex(line, "--"):], "=")
		if got := warnings(&cli.Program{}, line); !strings.HasPrefix(got, flag+" has no effect") {
			t.Errorf("%s: got %q, want a warning about %s", line, got, flag)
		}
		if got := warnings(&cli.Program{}, line+more); more != "" && got != "" {
			t.Errorf("%s: %s", line+more, got)
		}
		if got := warnings(&cli.Program{Kubeadm: true}, line); (got != "") != strings.HasPrefix(line, "join") {
			t.Errorf("kubeadm %s: got %q", line, got)
		}
	}
}

// TestEveryFlagIsRead fails for a flag whose value is discarded, or is stored under a name that
// no other code mentions.
func TestEveryFlagIsRead(t *testing.T) {
	unbound := []string{
		"output", "shared", "token-file", "key-file of rotate-ca", // read from the flag set
		"context-lines", "kubeconfig of config", "print-config", // see cli.UnusedFlags
		// Flags of kubeadm that ask for what hactl always does.
		"allow-deprecated-api", "allow-experimental-api", "allow-experimental-upgrades", "allow-missing-template-keys",
		"allow-release-candidate-upgrades", "show-managed-fields", "v", "vmodule", "yes",
	}
	u := flagUses{bound: map[string]string{}, mentions: map[string]int{}}
	for _, p := range goList(t, "./cmd/...", "./app/...", "./phases/...", "./config/...", "./internal/...") {
		for _, name := range p.GoFiles {
			dir := filepath.Join("..", strings.TrimPrefix(p.ImportPath, module))
			f, err := parser.ParseFile(token.NewFileSet(), filepath.Join(dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			ast.Inspect(f, func(n ast.Node) bool { return u.visit(dir, n) })
		}
	}
	if len(u.bound) < 100 {
		t.Fatalf("found only %d variables of flags", len(u.bound))
	}
	for name, flag := range u.bound {
		if u.mentions[name] < 2 && !slices.Contains(unbound, flag) { // one is the declaration
			t.Errorf("nothing reads --%s (%s)", flag, name)
		}
	}
}

// flagUses has the flag of each variable's name, and how often names occur outside cli.Vars.
type flagUses struct {
	bound    map[string]string
	mentions map[string]int
}

func (u flagUses) visit(dir string, n ast.Node) bool {
	scoped := func(name string) string {
		if token.IsExported(name) {
			return name
		}
		return dir + "." + name
	}
	switch n := n.(type) {
	case *ast.Ident:
		u.mentions[scoped(n.Name)]++
	case *ast.CompositeLit:
		if n.Type == nil || strings.TrimPrefix(types.ExprString(n.Type), "cli.") != "Vars" {
			return true
		}
		for _, e := range n.Elts {
			pair := e.(*ast.KeyValueExpr)
			flag, variable := strings.Trim(types.ExprString(pair.Key), `"`), types.ExprString(pair.Value)
			if strings.HasPrefix(variable, "new(") {
				u.bound[variable+" for "+flag] = flag
			} else if strings.HasPrefix(variable, "&") {
				u.bound[scoped(variable[strings.LastIndexAny(variable, "&.")+1:])] = flag
			}
		}
		return false
	}
	return true
}
