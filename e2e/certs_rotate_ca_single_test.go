//go:build linux && e2e && soak

package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// TestRotateCAAlone runs one cluster of a single node for each subtest.
func TestRotateCAAlone(t *testing.T) {
	t.Parallel()
	cases := []struct {
		name string
		init []string
		test func(rotator, *testing.T)
	}{
		{"Snapshots", nil, rotator.snapshots},
		{"Killed", nil, func(r rotator, t *testing.T) { r.interrupted(t, r.kill) }},
		{"PowerCut", nil, func(r rotator, t *testing.T) { r.interrupted(t, r.cutPower) }},
		{"SuppliedOnSQLite", []string{"--datastore", "sqlite"}, rotator.supplied},
		{"EachKey", nil, rotator.eachKey},
	}
	lab := withKine(t, nodes.Options{Name: "rotatealone", ControlPlanes: len(cases)})
	for i, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := rotator{lab: lab, cp: lab.Nodes()[i], flags: []string{"--allow-outage"}}
			mustHactl(t, r.cp, append([]string{"init", "--skip-phases", "addon/kube-proxy"}, c.init...)...)
			r.leak(t)
			c.test(r, t)
			if !t.Failed() {
				each(t, []*nodes.Node{r.cp}, func(n *nodes.Node) error { return n.PowerOff(t.Context()) })
			}
		})
	}
}

// snapshots restores those from before, during and after a rotation.
func (r rotator) snapshots(t *testing.T) {
	must(t, r.cp, "sh", "-c", "echo $0 >/root/passphrase", typed)
	save := func(name string) {
		mustHactl(t, r.cp, "etcd", "snapshot", "save", "--passphrase-file", "/root/passphrase", "/root/"+name+".snapshot")
	}
	restore := func(name string) {
		mustHactl(t, r.cp, "reset", "--force")
		if left := run(t, r.cp, "ls", pkiDir).stdout; left != "" {
			t.Errorf("reset has left %s", left)
		}
		mustHactl(t, r.cp, "recover", "--yes", "--passphrase-file", "/root/passphrase", "--snapshot", "/root/"+name+".snapshot")
	}
	save("before")
	refusesUnchanged(t, r.cp, "--allow-outage", "certs", "rotate-ca", "all")
	r.drive(t, "all")
	mustHactl(t, r.cp, "certs", "renew", "apiserver")
	kubectl(t, r.cp, "--kubeconfig", leaked+"/admin.conf", "get", "nodes")
	save("during")
	restore("during")
	r.drive(t)
	r.ends(t, "finished", "--finish")
	save("after")
	restore("after")
	r.leakWorks(t, false, r.cp)
	restore("before")
	r.leakWorks(t, true, r.cp)
}

// interrupted ends a run in each stage, and rolls back from each one that allows it.
func (r rotator) interrupted(t *testing.T, interrupt func(t *testing.T, stage string, args ...string)) {
	interrupt(t, "trust", "all")
	r.ends(t, "rolled-back", "--rollback")

	interrupt(t, "sign", "all")
	interrupt(t, "revert", "--rollback")
	interrupt(t, "withdraw", "--rollback")
	r.ends(t, "rolled-back", "--rollback")
	r.leakWorks(t, true, r.cp)

	interrupt(t, "trust", "all")
	interrupt(t, "sign", "all")
	r.drive(t, "all")
	interrupt(t, "finish", "--finish")
	refusesUnchanged(t, r.cp, "cannot be turned back", r.args("--rollback")...)
	r.ends(t, "finished", "--finish")
	r.leakWorks(t, false, r.cp)
}

func (r rotator) kill(t *testing.T, stage string, args ...string) {
	o := interruptAt(t, r.cp, point{stage + "/restart", "started", 3 * time.Second}, func(p *running) {
		p.signal(syscall.SIGKILL)
	}, r.args(args...)...)
	if killed(t, o) == 0 {
		t.FailNow()
	}
}

func (r rotator) cutPower(t *testing.T, stage string, args ...string) {
	o := interruptAt(t, r.cp, point{stage + "/restart", "started", 0}, func(*running) {
		if err := r.cp.PowerOff(t.Context()); err != nil {
			t.Error(err)
		}
	}, r.args(args...)...)
	if r.cp.Running() {
		t.Fatalf("the run did not reach stage %s\n%s%s", stage, o.stdout, o.stderr)
	}
	if err := r.cp.Boot(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// supplied rotates to a company's intermediate CA.
func (r rotator) supplied(t *testing.T) {
	must(t, r.cp, "sh", "-ec", `mkdir /root/new; cd /root/new
new="openssl req -x509 -newkey rsa:2048 -nodes -days 900"
$new -subj /CN=root -keyout root.key -out root.crt
$new -subj /CN=cluster -keyout ca.key -out own.crt -CA root.crt -CAkey root.key
cp root.crt ca.crt`)
	refusesUnchanged(t, r.cp, "is not the private key of", r.args("all", "--from", "/root/new")...)
	must(t, r.cp, "sh", "-ec", "cd /root/new; cat own.crt root.crt >ca.crt")
	r.drive(t, "all", "--from", "/root/new")
	r.leakWorks(t, true, r.cp)
	must(t, r.cp, "curl", "-fsS", "--cacert", leaked+"/pki/ca.crt", fmt.Sprintf("https://%s:6443/livez", r.cp.Address()))
	r.ends(t, "finished", "--finish")
	must(t, r.cp, "cmp", "/root/new/own.crt", pkiDir+"/ca.crt")
	r.leakWorks(t, false, r.cp)
}

// eachKey rotates one key after the other.
func (r rotator) eachKey(t *testing.T) {
	for _, key := range []string{"front-proxy-ca", "sa", "etcd-ca", "ca"} {
		must(t, r.cp, "sh", "-c", "cd "+pkiDir+"; sha256sum *ca.key sa.key etcd/ca.key >/root/sums")
		r.drive(t, key)
		r.ends(t, "finished", "--finish")
		got := run(t, r.cp, "env", "-C", pkiDir, "sha256sum", "--quiet", "-c", "/root/sums").stdout
		if want := strings.Replace(key, "etcd-", "etcd/", 1) + ".key: FAILED\n"; got != want {
			t.Errorf("the rotation of %s has changed: %s", key, got)
		}
	}
	r.leakWorks(t, false, r.cp)
}
