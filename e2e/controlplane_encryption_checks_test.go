//go:build linux && e2e && soak

package e2e

import (
	"crypto/rand"
	"encoding/base64"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/hactl/hactl/e2e/nodes"
	"github.com/hactl/hactl/internal/nodeinfo"
)

const atRestFile = "/etc/kubernetes/pki/hactl-encryption.yaml"

// atRest is a cluster with a planted Secret.
type atRest struct {
	lab    *nodes.Lab
	planes []*nodes.Node
	needle string
}

func plantSecret(t *testing.T, lab *nodes.Lab, planes ...*nodes.Node) *atRest {
	a := &atRest{lab: lab, planes: planes, needle: rand.Text()}
	must(t, planes[0], "sh", "-c", `echo '{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "planted"}, "immutable": true,
		"stringData": {"a": "`+a.needle+`"}}' >/root/planted.json`)
	kubectl(t, planes[0], "create", "-f", "/root/planted.json")
	return a
}

// arguments completes a subcommand of hactl encryption.
func (a *atRest) arguments(command string) []string {
	if len(a.planes) == 1 {
		command += " --allow-outage"
	}
	return strings.Fields("encryption " + command + " -o json")
}

// step runs a subcommand on one node.
func (a *atRest) step(t *testing.T, n *nodes.Node, command string) nodeinfo.Rotation {
	t.Helper()
	var r struct{ Rotation nodeinfo.Rotation }
	o := mustHactl(t, n, a.arguments(command)...)
	result(t, o.stdout, &r)
	t.Logf("%s on %s took %.1f s: %+v", command, n.Name(), o.took.Seconds(), r.Rotation)
	for _, e := range events(t, o.stdout) {
		if e.Phase == "write/rewrite" && e.Kind == "finished" {
			t.Logf("of that, rewriting the Secrets took %.1f s", e.Seconds)
		}
	}
	a.readable(t)
	return r.Rotation
}

// drive runs a subcommand, and then whatever each result names.
func (a *atRest) drive(t *testing.T, n *nodes.Node, command string) {
	t.Helper()
	for range 3 * len(a.planes) {
		r := a.step(t, n, command)
		if r.Finished {
			return
		}
		n, command = a.lab.Node(r.Next[0]), strings.Join(r.Command[1:], " ")
	}
	t.Fatal("the change does not end")
}

// readable reads the Secret through each API server.
func (a *atRest) readable(t *testing.T) {
	t.Helper()
	for _, n := range a.planes {
		got := kubectl(t, n, "--server=https://"+n.Address().String()+":6443", "get", "secret", "planted",
			"-o", "go-template={{.data.a | base64decode}}")
		if got != a.needle {
			t.Errorf("%s reads %q, want %q", n.Name(), got, a.needle)
		}
	}
}

// dump returns the current data of etcd or kine.
func (a *atRest) dump(t *testing.T) string {
	t.Helper()
	const script = `flag() { sed -n "s/.*--etcd-$1=//p" /etc/kubernetes/manifests/kube-apiserver.yaml; }
		etcdctl --endpoints $(flag servers) --cacert $(flag cafile) --cert $(flag certfile) --key $(flag keyfile) get --prefix /registry/`
	return must(t, a.planes[0], "sh", "-c", script)
}

// encrypted checks that all nodes have one key, and that the datastore shows neither it nor
// the Secret. It returns the key's name.
func (a *atRest) encrypted(t *testing.T) string {
	t.Helper()
	a.readable(t)
	file, dump := must(t, a.planes[0], "cat", atRestFile), a.dump(t)
	keys := regexp.MustCompile(`name: (\S+), secret: "(\S+)"`).FindAllStringSubmatch(file, -1)
	if len(keys) != 1 {
		t.Fatalf("the file has %d keys", len(keys))
	}
	name, text := keys[0][1], keys[0][2]
	raw, err := base64.StdEncoding.DecodeString(text)
	fatalIf(t, err)
	for what, secret := range map[string]string{"the Secret": a.needle, "the key": string(raw), "the encoded key": text} {
		if strings.Contains(dump, secret) {
			t.Errorf("the datastore shows %s", what)
		}
	}
	if all, with := strings.Count(dump, "\n/registry/secrets/"), strings.Count(dump, "k8s:enc:secretbox:v1:"+name); all == 0 || with != all {
		t.Errorf("%d of %d Secrets are stored with %s", with, all, name)
	}
	for _, n := range a.planes {
		if must(t, n, "cat", atRestFile) != file || must(t, n, "stat", "-c", "%a", atRestFile) != "600" {
			t.Errorf("%s has another key file, or others can read it", n.Name())
		}
		mustHactl(t, n, "encryption", "status")
	}
	return name
}

// plain checks that nothing is encrypted.
func (a *atRest) plain(t *testing.T) {
	t.Helper()
	if dump := a.dump(t); !strings.Contains(dump, a.needle) || strings.Contains(dump, "k8s:enc:") {
		t.Error("the datastore has encrypted data")
	}
	for _, n := range a.planes {
		must(t, n, "test", "!", "-e", atRestFile)
	}
}

// refusedWith checks that a command has failed with a text.
func (*atRest) refusedWith(t *testing.T, o outcome, text string) {
	t.Helper()
	if o.code == 0 || !strings.Contains(o.stdout+o.stderr, text) {
		t.Errorf("exit code %d, want a refusal with %q\n%s%s", o.code, text, o.stdout, o.stderr)
	}
}

// kill ends a subcommand at a point.
func (a *atRest) kill(t *testing.T, n *nodes.Node, command string, p point) {
	t.Helper()
	if killed(t, interruptAt(t, n, p, func(r *running) { r.signal(syscall.SIGKILL) }, a.arguments(command)...)) == 0 {
		t.Fatalf("%s was not killed at %s", command, p)
	}
}

// cutPower switches the node off at a point of a subcommand, and on again.
func (a *atRest) cutPower(t *testing.T, n *nodes.Node, command string, p point) {
	t.Helper()
	interruptAt(t, n, p, func(*running) { fatalIf(t, n.PowerOff(t.Context())) }, a.arguments(command)...)
	fatalIf(t, n.Boot(t.Context()))
}
