//go:build e2e

package e2e

import (
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/e2e/internal/laptop"
	"github.com/hactl/hactl/e2e/nodes"
)

// fleetLab is a lab that a test manages with hactl cluster, from a laptop.
type fleetLab struct {
	*nodes.Lab
	laptop *nodes.Node
	file   string // with the addresses of the docs
}

// startFleet boots hosts without hactl, and reads a file of docs/examples.
func startFleet(t *testing.T, o nodes.Options, example string) *fleetLab {
	t.Helper()
	file, err := os.ReadFile("../docs/examples/" + example + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	f := &fleetLab{Lab: start(t, o), file: string(file)}
	for _, n := range f.Nodes() {
		must(t, n, "rm", "/usr/local/bin/hactl")
	}
	if f.laptop, err = laptop.Add(t.Context(), f.Lab, binary); err != nil {
		t.Fatal(err)
	}
	return f
}

func (f *fleetLab) edit(t *testing.T, old, replacement string) {
	t.Helper()
	if !strings.Contains(f.file, old) {
		t.Fatalf("no %q in:\n%s", old, f.file)
	}
	f.file = strings.Replace(f.file, old, replacement, 1)
}

func (f *fleetLab) put(t *testing.T, name, content string) {
	t.Helper()
	if err := f.laptop.WriteFile(t.Context(), "/root/"+name, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

// cluster runs hactl cluster with the file, and reports whether its exit code and output are right.
func (f *fleetLab) cluster(t *testing.T, args string, code int, texts ...string) bool {
	t.Helper()
	f.put(t, "cluster.yaml", laptop.Localize(f.Lab, f.file))
	c, err := f.laptop.Command(t.Context(), "sh", "-c", "cd /root; hactl cluster "+args+" --config cluster.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	c.Stdout = io.MultiWriter(&out, t.Output())
	c.Stderr = c.Stdout
	began := time.Now()
	err = c.Run()
	t.Logf("hactl cluster %s took %.1f s", args, time.Since(began).Seconds())
	ok := c.ProcessState.ExitCode() == code
	for _, text := range texts {
		ok = ok && strings.Contains(out.String(), text)
	}
	if !ok {
		t.Errorf("hactl cluster %s: %v, want exit code %d and %q", args, err, code, texts)
	}
	return ok
}

// change runs a command on which the rest of the test depends.
func (f *fleetLab) change(t *testing.T, args string, texts ...string) {
	t.Helper()
	if !f.cluster(t, args+" --yes", 0, append(texts, "Done.")...) {
		t.FailNow()
	}
}

func (f *fleetLab) hasNodes(t *testing.T, on, want string) {
	t.Helper()
	if got := kubectl(t, f.Node(on), "get", "nodes", "-o", "jsonpath={.items[*].metadata.name}"); got != want {
		t.Errorf("the nodes are %q, want %q", got, want)
	}
}

// TestFleet creates the README's cluster on bare machines, and replaces its worker.
func TestFleet(t *testing.T) {
	f := startFleet(t, nodes.Options{Name: "fleet", Bare: true, ControlPlanes: 3, Workers: 2}, "stacked")
	cp := f.Node("cp-2")
	before := preparedState(t, cp)
	f.cluster(t, "plan --exit-code", 1, "hactl init --config -")
	if after := preparedState(t, cp); after != before {
		t.Errorf("plan changed a host:\n%s", cmp.Diff(before, after))
	}
	f.change(t, "apply")
	kubectl(t, cp, "wait", "--for=condition=Ready", "nodes", "--all", "--timeout=0")
	f.cluster(t, "apply", 0, "Nothing to do.")
	f.cluster(t, "status", 0, "1 may fail")
	f.cluster(t, "kubeconfig >admin.conf", 0)
	must(t, cp, "sh", "-c", `echo "$0" >/root/own.conf; kubectl --kubeconfig /root/own.conf auth can-i '*' '*'`,
		must(t, f.laptop, "cat", "/root/admin.conf"))

	f.put(t, "team.yaml", "{apiVersion: v1, kind: Namespace, metadata: {name: team}}")
	f.edit(t, "hosts:\n", "manifests: [team.yaml]\nhosts:\n- {name: worker-2, address: 10.0.0.22}\n")
	f.edit(t, "worker-1,", "worker-1, absent: true,")
	f.change(t, "apply")
	f.hasNodes(t, "cp-2", "cp-1 cp-2 cp-3 worker-2")
	kubectl(t, cp, "get", "namespace", "team")
	if tokens := must(t, cp, "hactl", "token", "list"); strings.Contains(tokens, "hactl cluster") {
		t.Errorf("a token is left:\n%s", tokens)
	}
	startEcho(t, cp, "cp-2", "worker-2")
	podsReach(t, cp, "worker-2", "cp-2")
}
