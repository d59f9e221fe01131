//go:build linux && e2e

package e2e

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/config/kubeadm/kubeadmtest"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/internal/laptop"
	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/phases/health"
)

// fleetLab is a lab that a test manages with hactl cluster, from a laptop.
type fleetLab struct {
	*nodes.Lab
	laptop *nodes.Node
	file   string // with the addresses of the docs
	flags  string // of every command
}

// startFleet boots hosts without hactl, and reads a file of docs/examples.
func startFleet(t *testing.T, o nodes.Options, example string) *fleetLab {
	t.Helper()
	file, err := os.ReadFile("../docs/examples/" + example + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	built := strings.ReplaceAll(kubeadmtest.WithoutEncryption(string(file)), release.Default().NewestPatch(), release.Default().Version)
	f := &fleetLab{Lab: start(t, o), file: built}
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

// commandLine writes the file to the laptop, and returns the script that runs hactl cluster with it.
func (f *fleetLab) commandLine(t *testing.T, args string) string {
	t.Helper()
	f.put(t, "cluster.yaml", laptop.Localize(f.Lab, f.file))
	return "cd /root; exec hactl cluster " + args + " --config cluster.yaml " + f.flags
}

// cluster runs hactl cluster with the file, and reports whether its exit code and output are right.
func (f *fleetLab) cluster(t *testing.T, args string, code int, texts ...string) bool {
	t.Helper()
	c, err := f.laptop.Command(t.Context(), "sh", "-c", f.commandLine(t, args))
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	c.Stdout = io.MultiWriter(&out, t.Output())
	c.Stderr = c.Stdout
	began := time.Now()
	err = c.Run()
	t.Logf("hactl cluster %s took %.1f s", args, time.Since(began).Seconds())
	for _, misleading := range []string{"is alive (", "the list is as given", "without being drained"} {
		if strings.Contains(out.String(), misleading) {
			t.Errorf("hactl cluster %s warns of what its plan takes care of: %q", args, misleading)
		}
	}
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

// settled checks that all nodes are Ready, and that no cordon, learner or token is left.
func (f *fleetLab) settled(t *testing.T, on string, members int) {
	t.Helper()
	cp := f.Node(on)
	kubectl(t, cp, "wait", "--for=condition=Ready", "nodes", "--all", "--timeout=3m")
	if cordoned := kubectl(t, cp, "get", "nodes", "--field-selector=spec.unschedulable=true", "-o", "name"); cordoned != "" {
		t.Errorf("still cordoned: %s", cordoned)
	}
	if tokens := must(t, cp, "hactl", "token", "list"); strings.Contains(tokens, "hactl cluster") {
		t.Errorf("a token is left:\n%s", tokens)
	}
	eventually(t, 10*time.Second, fmt.Sprint(members, " voting members"), func() (bool, string) {
		var s struct{ Etcd health.Etcd }
		result(t, hactl(t, cp, "status", "-o", "json").stdout, &s)
		return len(s.Etcd.Members) == members && s.Etcd.Answering == members, fmt.Sprintf("%+v", s.Etcd)
	})
}

// isReset checks that no host runs a part of the cluster, or has its keys. A machine keeps its
// own key and its backups.
func (f *fleetLab) isReset(t *testing.T, hosts ...string) {
	t.Helper()
	const script = `ps -o comm= -C kube-apiserver,etcd,kube-proxy,haproxy,keepalived
		find /etc/kubernetes /var/lib/etcd/member /var/lib/kubelet/pki -type f ! -name identity.key ! -path '*/tmp/*'`
	for _, name := range hosts {
		if left := run(t, f.Node(name), "sh", "-c", script).stdout; left != "" {
			t.Errorf("%s still has:\n%s", name, left)
		}
	}
}

func (f *fleetLab) wipe(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if err := errors.Join(f.Node(name).Wipe(t.Context()), laptop.Admit(t.Context(), f.Lab, f.Node(name))); err != nil {
			t.Fatal(err)
		}
	}
}

func (f *fleetLab) cutPower(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if err := f.Node(name).PowerOff(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

// installCrictl adds the one binary that node prepare would miss on the lab's nodes.
func installCrictl(b testing.TB, lab *nodes.Lab) {
	bare, err := build.EnsureBare(b.Context(), build.Options{})
	if err != nil {
		b.Fatal(err)
	}
	dir := b.TempDir()
	const unpack = `tar -C "$0" -xf "$(find "$1" -name 'crictl-*.tar.gz' | sort | tail -1)"`
	if out, err := exec.Command("sh", "-c", unpack, dir, bare.Mirror.Files).CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out)
	}
	if err := lab.Install(b.Context(), dir+"/crictl", "/usr/local/bin/crictl", 0o755); err != nil {
		b.Fatal(err)
	}
}

const commandRecord = "/run/ssh-commands"

// recordCommands gives a user a login script that prints text, and records what arrives over SSH.
func recordCommands(t *testing.T, n *nodes.Node, home string) {
	t.Helper()
	const script = `echo Welcome; echo Authorized use only >&2; echo "$BASH_EXECUTION_STRING" >>` + commandRecord
	must(t, n, "sh", "-ec", `echo "$0" >"$1/.bashrc"; install -m 666 /dev/null "$2"`, script, home, commandRecord)
}
