//go:build linux && e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/nodes"
)

// snapshotDir is where hactl saves snapshots.
const snapshotDir = "/var/lib/hactl/snapshots"

// encryption makes the API server encrypt Secrets. The file must be on each control plane.
const (
	encryptionFile = "/etc/kubernetes/enc/enc.yaml"
	encryption     = `apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers:
  - aescbc: {keys: [{name: one, secret: c2l4dGVlbiBieXRlcyAhIQ==}]}
  - identity: {}
`
	encrypted = `apiServer:
  extraArgs: [{name: encryption-provider-config, value: /etc/kubernetes/enc/enc.yaml}]
  extraVolumes: [{name: enc, hostPath: /etc/kubernetes/enc, mountPath: /etc/kubernetes/enc, readOnly: true, pathType: Directory}]
`
)

// TestSnapshot saves, verifies and removes snapshots of three control planes and of an etcd
// host. The subtests run in order.
func TestSnapshot(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "snapshot", ControlPlanes: 3, Workers: 1, LoadBalancers: 1})
	s := &snapshots{lab: lab, cp: lab.Node("cp-1")}
	s.cluster(t)
	for _, sub := range []struct {
		name string
		test func(*testing.T)
	}{
		{"Save", s.save},
		{"Refused", s.refused},
		{"Verify", s.verify},
		{"Prune", s.prune},
		{"Schedule", s.schedule},
		{"DeadMember", s.deadMember},
		{"NoQuorum", s.noQuorum},
		{"EtcdHost", s.etcdHost},
	} {
		if !t.Run(sub.name, sub.test) {
			return
		}
	}
}

type snapshots struct {
	lab *nodes.Lab
	cp  *nodes.Node
	// manual is the file that save has saved, beside that of the default timer.
	manual string
}

// saved is the result of `etcd snapshot save` and `inspect`.
type saved struct {
	Name, Member, ClusterID string
	Keys                    int
	Revision                int64
	Parts                   []struct{ Name string }
}

func (s *snapshots) cluster(t *testing.T) (r initResult) {
	text := fmt.Sprintf("apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\ncontrolPlaneEndpoint: %s\nnetworking: {podSubnet: %s}\n%s", s.lab.Endpoint(), podCIDR, encrypted)
	planes := slices.DeleteFunc(s.lab.Nodes(), func(n *nodes.Node) bool { return n.Role() != nodes.ControlPlane })
	for _, n := range planes {
		must(t, n, "mkdir", "-p", path.Dir(encryptionFile))
		for file, content := range map[string]string{encryptionFile: encryption, initFile: text, "/root/passphrase": typed + "\n"} {
			if err := n.WriteFile(t.Context(), file, []byte(content), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	result(t, mustHactl(t, s.cp, "init", "--config", initFile, "--upload-certs", "-o", "json").stdout, &r)
	network(t, s.lab)
	for _, n := range planes[1:] {
		mustJoin(t, n, r)
	}
	if t.Failed() {
		t.FailNow()
	}
	kubectl(t, s.cp, "create", "configmap", "readable", "--from-literal=a=needle-in-a-configmap")
	return r
}

// snapshot saves one on a node, and returns the result.
func (s *snapshots) snapshot(t *testing.T, n *nodes.Node, args ...string) (r saved) {
	t.Helper()
	o := mustHactl(t, n, append([]string{"etcd", "snapshot", "save", "-o", "json"}, args...)...)
	t.Logf("save on %s took %.1f s", n.Name(), o.took.Seconds())
	result(t, o.stdout, &r)
	return r
}

// save saves an encrypted snapshot. It must have everything, and show nothing.
func (s *snapshots) save(t *testing.T) {
	firstSnapshot(t, s.cp)
	r := s.snapshot(t, s.cp, "--passphrase-file", "/root/passphrase")
	s.manual = r.Name
	if r.Member != "cp-1" || path.Dir(r.Name) != snapshotDir {
		t.Errorf("saved %s from %s", r.Name, r.Member)
	}
	if modes := must(t, s.cp, "stat", "-c", "%a", snapshotDir, r.Name); modes != "700\n600" {
		t.Errorf("modes: %s", modes)
	}
	if o := run(t, s.cp, "grep", "-c", "needle-in-a-configmap", r.Name); o.code != 1 {
		t.Errorf("the data can be read without a key: %s%s", o.stdout, o.stderr)
	}
	// Any machine can verify it.
	other := s.lab.Node("worker-1")
	copyFile(t, s.cp, r.Name, other, "/root/copy.snapshot")
	copyFile(t, s.cp, "/root/passphrase", other, "/root/passphrase")
	var in saved
	result(t, mustHactl(t, other, "etcd", "snapshot", "inspect", "/root/copy.snapshot", "--passphrase-file", "/root/passphrase", "-o", "json").stdout, &in)
	if in.Keys != r.Keys || in.Keys < 100 || in.Revision != r.Revision || in.ClusterID != r.ClusterID {
		t.Errorf("saved %+v, found %+v", r, in)
	}
	var names []string
	for _, p := range in.Parts {
		names = append(names, p.Name)
	}
	for _, want := range []string{
		"etcd.db", "cluster/kubeadm-config.yaml", "node" + encryptionFile, "node/etc/kubernetes/pki/ca.key", "node/etc/kubernetes/pki/sa.key",
		"node/etc/kubernetes/pki/etcd/ca.key", "node/etc/kubernetes/manifests/kube-apiserver.yaml", "node/var/lib/kubelet/hactl.yaml",
	} {
		if !slices.Contains(names, want) {
			t.Errorf("the snapshot lacks %s: %q", want, names)
		}
	}
}

// refused gives wrong keys and damaged files to inspect.
func (s *snapshots) refused(t *testing.T) {
	n := s.lab.Node("worker-1")
	must(t, n, "sh", "-c", `cd /root && echo another passphrase > wrong
		head -c 100000 copy.snapshot > short.snapshot
		cp copy.snapshot changed.snapshot && printf x | dd of=changed.snapshot bs=1 seek=200000 conv=notrunc
		tar cf foreign.snapshot /etc/hostname`)
	for _, c := range []struct {
		file, passphrase, says string
		code                   int
	}{
		{"copy", "wrong", "the passphrase does not open the archive", 1},
		{"short", "passphrase", "its end is missing", 5},
		{"changed", "passphrase", "its SHA-256 differs", 5},
		{"foreign", "passphrase", "this is not an archive that hactl wrote", 5},
	} {
		o := hactl(t, n, "etcd", "snapshot", "inspect", "/root/"+c.file+".snapshot", "--passphrase-file", "/root/"+c.passphrase)
		if o.code != c.code || !strings.Contains(o.stderr, c.says) || !strings.Contains(o.stderr, "  fix ") {
			t.Errorf("%s: exit code %d, want %d and %q\n%s%s", c.file, o.code, c.code, c.says, o.stdout, o.stderr)
		}
	}
	if o := hactl(t, n, "etcd", "snapshot", "save", "--plain"); o.code != 2 {
		t.Errorf("save on a worker: exit code %d\n%s", o.code, o.stderr)
	}
}

// verify rehearses a restore next to a running member, and on a machine with only the
// program of etcd. Nothing may be left of it.
func (s *snapshots) verify(t *testing.T) {
	for _, c := range []struct {
		node *nodes.Node
		file string
	}{{s.cp, s.manual}, {s.lab.Node("worker-1"), "/root/copy.snapshot"}} {
		state := func() string {
			return must(t, c.node, "sh", "-c", "ls -d /var/tmp/hactl-*; pgrep -x etcd; ss -Hltn | sort")
		}
		before := state()
		o := mustHactl(t, c.node, "etcd", "snapshot", "verify", c.file, "--passphrase-file", "/root/passphrase", "-o", "json")
		var r struct {
			Objects, DecryptedObjects int
			Problems                  []struct{ What string }
		}
		result(t, o.stdout, &r)
		t.Logf("verify on %s took %.1f s for %d objects, %d of them decrypted", c.node.Name(), o.took.Seconds(), r.Objects, r.DecryptedObjects)
		if len(r.Problems) > 0 || r.Objects < 100 || r.DecryptedObjects == 0 {
			t.Errorf("%s: %+v", c.node.Name(), r)
		}
		if after := state(); after != before {
			t.Errorf("%s: files, processes and listeners before:\n%s\nafter:\n%s", c.node.Name(), before, after)
		}
	}
}

// prune removes all snapshots but one, which cannot be deleted.
func (s *snapshots) prune(t *testing.T) {
	must(t, s.cp, "cp", initFile, snapshotDir+"/notes")
	for i := range 2 {
		s.snapshot(t, s.cp, "--plain", fmt.Sprintf("%s/plain-%d.snapshot", snapshotDir, i))
	}
	mustHactl(t, s.cp, "etcd", "snapshot", "prune", "--keep", "1", "--dry-run")
	before := must(t, s.cp, "ls", snapshotDir)
	if strings.Count(before, "\n") != 4 { // the notes, and the timer's snapshot and three others
		t.Errorf("the dry run removed something:\n%s", before)
	}
	t.Log(mustHactl(t, s.cp, "etcd", "snapshot", "list").stdout)
	t.Log(mustHactl(t, s.cp, "etcd", "snapshot", "prune", "--keep", "1").stdout)
	if left := must(t, s.cp, "ls", snapshotDir); left != "notes\nplain-1.snapshot" {
		t.Errorf("left:\n%s", left)
	}
	for _, name := range []string{"plain-1.snapshot", "notes"} {
		if o := hactl(t, s.cp, "etcd", "snapshot", "delete", name); o.code != 5 {
			t.Errorf("delete %s: exit code %d\n%s%s", name, o.code, o.stdout, o.stderr)
		}
	}
}

// schedule lets two control planes save snapshots. The second one does so when the first one
// has stopped, in the sandbox of its unit. It verifies them, although it cannot decrypt them
// later.
func (s *snapshots) schedule(t *testing.T) {
	first, second := s.lab.Node("cp-2"), s.lab.Node("cp-3")
	must(t, second, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "/root/key")
	enable := func(n *nodes.Node, key, file string) (saved string) {
		var r struct{ Saved string }
		result(t, mustHactl(t, n, "etcd", "snapshot", "schedule", "enable", key, file, "-o", "json").stdout, &r)
		return r.Saved
	}
	status := func(says ...string) {
		t.Helper()
		o := hactl(t, s.cp, "status")
		for _, text := range says {
			if !strings.Contains(o.stdout, text) {
				t.Errorf("status does not say %q:\n%s", text, o.stdout)
			}
		}
	}
	complains := func(o outcome) bool { return strings.Contains(o.stdout, "although one is scheduled every 24h") }
	if enable(first, "--passphrase-file", "/root/passphrase") == "" || enable(second, "--recipients-file", "/root/key.pub") != "" {
		t.Error("the first node should have saved a snapshot, and the second none")
	}
	status("restore proven         0m ago, on \"cp-2\"")
	if o := hactl(t, s.cp, "status"); complains(o) || !strings.Contains(o.stdout, `ago, on "cp-2"`) {
		t.Errorf("status with a new snapshot:\n%s", o.stdout)
	}
	mustHactl(t, first, "etcd", "snapshot", "schedule", "disable")
	if o := run(t, first, "systemctl", "cat", "hactl-snapshots.timer"); o.code == 0 {
		t.Errorf("the timer is left:\n%s", o.stdout)
	}
	kubectl(t, s.cp, "-n", "kube-system", "patch", "configmap", "hactl-snapshots", "--type=merge", "-p",
		`{"data": {"cp-2": "{\"time\": \"2020-01-01T00:00:00Z\", \"every\": 86400000000000}"}}`)
	if o := hactl(t, s.cp, "status"); !complains(o) {
		t.Errorf("status with an old snapshot:\n%s", o.stdout)
	}
	if o := run(t, second, "systemctl", "start", "hactl-snapshots.service"); o.code != 0 {
		t.Fatalf("%s%s", o.stderr, run(t, second, "journalctl", "-u", "hactl-snapshots", "-n", "50").stdout)
	}
	if o := hactl(t, s.cp, "status"); complains(o) || !strings.Contains(o.stdout, `ago, on "cp-3"`) {
		t.Errorf("status after cp-3 has taken over:\n%s", o.stdout)
	}
	status("restore proven         0m ago, on \"cp-3\"")
	file := must(t, second, "sh", "-c", "ls -d "+snapshotDir+"/*")
	mustHactl(t, second, "etcd", "snapshot", "verify", file, "--identity", "/root/key")

	kubectl(t, s.cp, "-n", "kube-system", "delete", "configmap", "hactl-snapshots")
	must(t, second, "sh", "-c", "rm "+file+" && mv /etc/kubernetes/pki/sa.key /root/")
	if o := run(t, second, "systemctl", "start", "hactl-snapshots.service"); o.code == 0 {
		t.Error("a snapshot without the key of service accounts was accepted")
	}
	status("restore failed         0m ago, on \"cp-3\"", "could not be restored: /etc/kubernetes/pki/sa.key", "journalctl -u hactl-snapshots")
	must(t, second, "mv", "/root/sa.key", "/etc/kubernetes/pki/")
	mustHactl(t, second, "etcd", "snapshot", "schedule", "disable")
}

// stopped runs f while the etcd members of the nodes are stopped.
func stopped(t *testing.T, list []*nodes.Node, f func()) {
	t.Helper()
	for _, n := range list {
		must(t, n, "pkill", "-STOP", "-x", "etcd")
		defer run(t, n, "pkill", "-CONT", "-x", "etcd") // unless the kubelet has replaced it
	}
	f()
}

// answering waits until all etcd members answer.
func answering(t *testing.T, n *nodes.Node) {
	t.Helper()
	eventually(t, time.Minute, "all etcd members to answer", func() (bool, string) {
		o := run(t, n, etcdctlCommand("endpoint", "health", "--cluster")...)
		return o.code == 0, o.stderr
	})
}

// deadMember copies the database of another member. The load balancer first has to notice
// that this node's API server does not work either.
func (s *snapshots) deadMember(t *testing.T) {
	stopped(t, []*nodes.Node{s.cp}, func() {
		eventually(t, time.Minute, "a snapshot of another member", func() (bool, string) {
			o := hactl(t, s.cp, "etcd", "snapshot", "save", "--passphrase-file", "/root/passphrase")
			return o.code == 0 && (strings.Contains(o.stdout, `"cp-2"`) || strings.Contains(o.stdout, `"cp-3"`)), o.stderr + o.stdout
		})
	})
	answering(t, s.cp)
}

// noQuorum saves what the only member has.
func (s *snapshots) noQuorum(t *testing.T) {
	n := s.lab.Node("cp-3")
	stopped(t, []*nodes.Node{s.cp, s.lab.Node("cp-2")}, func() {
		o := mustHactl(t, n, "etcd", "snapshot", "save", "--passphrase-file", "/root/passphrase")
		if !strings.Contains(o.stderr+o.stdout, "no quorum") {
			t.Errorf("there is no warning:\n%s%s", o.stderr, o.stdout)
		}
	})
	answering(t, s.cp)
}

// etcdHost saves the data of an etcd host, which etcdutl can read.
func (s *snapshots) etcdHost(t *testing.T) {
	n := s.lab.Node("worker-1")
	mustHactl(t, n, "etcd", "init", "--runtime", "systemd")
	etcdctl(t, n, "put", "a", "b")
	s.snapshot(t, n, "--plain", "/root/host.snapshot")
	// Without hactl, as docs/etcd-snapshots.md says.
	must(t, n, "sh", "-c", "mkdir /root/out && tail -n +2 /root/host.snapshot | head -c -65 | tar -x -f - -C /root/out && test -s /root/out/node/etc/kubernetes/pki/etcd/ca.key")
	var status struct{ TotalKey int }
	if out := must(t, n, "etcdutl", "snapshot", "status", "/root/out/etcd.db", "-w", "json"); json.Unmarshal([]byte(out), &status) != nil || status.TotalKey != 1 {
		t.Errorf("etcdutl says %s", out)
	}
}
