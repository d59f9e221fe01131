//go:build linux && e2e && soak

package e2e

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hactl/hactl/e2e/internal/budget"
	"github.com/hactl/hactl/e2e/nodes"
)

// TestArchives lets hactl judge 20 good and 20 sabotaged snapshots. The subtests run in order.
func TestArchives(t *testing.T) {
	t.Parallel()
	lab := start(t, nodes.Options{Name: "archives", ControlPlanes: 1})
	a := &archives{snapshots: snapshots{lab: lab, cp: lab.Node("cp-1")}, random: seeded(t)}
	a.cluster(t)
	for _, kind := range []string{"ed25519", "rsa"} {
		must(t, a.cp, "ssh-keygen", "-q", "-t", kind, "-N", "", "-f", "/root/"+kind)
	}
	kubectl(t, a.cp, "create", "secret", "generic", "hidden", "--from-literal=a=b")
	t.Run("New", a.accepted)
	t.Run("CustomResources", func(t *testing.T) { a.customResources(t); a.accepted(t) })
	t.Run("NewEncryptionKey", func(t *testing.T) { a.newEncryptionKey(t); a.accepted(t) })
	t.Run("Compacted", func(t *testing.T) { mustHactl(t, a.cp, "etcd", "compact"); a.accepted(t) })
	t.Run("Damaged", a.damaged)
	t.Run("Incomplete", a.incomplete)
	t.Run("Large", a.large)
	t.Logf("%d good and %d sabotaged snapshots", a.good, a.bad)
	if !t.Failed() && (a.good != 20 || a.bad != 20) {
		t.Error("want 20 of each")
	}
}

type archives struct {
	snapshots
	random    *rand.Rand
	good, bad int
}

// locks are the flags that encrypt a snapshot and open it.
var locks = []struct{ save, open []string }{
	{[]string{"--plain"}, nil},
	{[]string{"--passphrase-file", "/root/passphrase"}, []string{"--passphrase-file", "/root/passphrase"}},
	{[]string{"--recipients-file", "/root/ed25519.pub"}, []string{"--identity", "/root/ed25519"}},
	{[]string{"--recipients-file", "/root/rsa.pub"}, []string{"--identity", "/root/rsa"}},
}

const judged = "/root/judged.snapshot"

// judgement runs a command on the snapshot that is in judged.
func (a *archives) judgement(command string, flags []string) []string {
	return append([]string{"etcd", "snapshot", command, judged}, flags...)
}

// accepted saves a snapshot with each kind of key. None must raise an alarm.
func (a *archives) accepted(t *testing.T) {
	for _, lock := range locks {
		must(t, a.cp, "rm", "-f", judged)
		a.snapshot(t, a.cp, append(lock.save, judged)...)
		mustHactl(t, a.cp, a.judgement("inspect", lock.open)...)
		a.judgeGood(t, hactl(t, a.cp, append(a.judgement("verify", lock.open), "-o", "json")...))
	}
}

func (a *archives) judgeGood(t *testing.T, o outcome) {
	t.Helper()
	a.good++
	var r struct{ Objects, DecryptedObjects int }
	if o.code == 0 {
		result(t, o.stdout, &r)
	}
	if r.Objects < 100 || r.DecryptedObjects == 0 {
		t.Errorf("a good snapshot: exit code %d\n%s%s", o.code, o.stdout, o.stderr)
	}
}

// customResources creates objects that the API server stores as JSON.
func (a *archives) customResources(t *testing.T) {
	const crd = `{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: things.example.com}, spec: {
  group: example.com, scope: Namespaced, names: {plural: things, singular: thing, kind: Thing},
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}`
	const thing = `{apiVersion: example.com/v1, kind: Thing, metadata: {name: one, namespace: default}, spec: {a: b}}`
	if err := errors.Join(a.cp.WriteFile(t.Context(), "/root/crd.yaml", []byte(crd), 0o600), a.cp.WriteFile(t.Context(), "/root/thing.yaml", []byte(thing), 0o600)); err != nil {
		t.Fatal(err)
	}
	kubectl(t, a.cp, "create", "-f", "/root/crd.yaml")
	kubectl(t, a.cp, "wait", "--for=condition=Established", "crd/things.example.com", "--timeout=30s")
	kubectl(t, a.cp, "create", "-f", "/root/thing.yaml")
}

// newEncryptionKey adds one for new objects. The old ones need the old key.
func (a *archives) newEncryptionKey(t *testing.T) {
	text := strings.Replace(encryption, "  - aescbc", "  - secretbox: {keys: [{name: two, secret: dGhpcnR5LXR3byBieXRlcyBmb3IgYSBuZXcga2V5ISE=}]}\n  - aescbc", 1)
	if err := a.cp.WriteFile(t.Context(), encryptionFile, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	a.restartServer(t)
	kubectl(t, a.cp, "create", "secret", "generic", "new")
	if !strings.Contains(etcdctl(t, a.cp, "get", "/registry/secrets/default/new"), "secretbox") {
		t.Error("the new key is not used")
	}
}

// restartServer makes the API server read its files again.
func (a *archives) restartServer(t *testing.T) {
	must(t, a.cp, "pkill", "-KILL", "-x", "kube-apiserver")
	eventually(t, 2*time.Minute, "the API server to answer", func() (bool, string) {
		o := run(t, a.cp, "env", admin, "kubectl", "get", "--raw", "/readyz")
		return o.code == 0, o.stderr
	})
}

// sabotaged is what must be said of a snapshot.
type sabotaged struct {
	name, says string
	code       int
	data       []byte
	open       []string
	complete   bool // inspect finds nothing
}

// damaged changes the files of snapshots.
func (a *archives) damaged(t *testing.T) {
	var files [2][]byte
	for i := range files {
		file := fmt.Sprintf("/root/whole-%d", i)
		a.snapshot(t, a.cp, append(locks[i].save, file)...)
		var err error
		if files[i], err = a.cp.ReadFile(t.Context(), file); err != nil {
			t.Fatal(err)
		}
	}
	const damaged = "this is not an archive that hactl wrote, or it was changed"
	var list []sabotaged
	for i := range 8 { // every other one is encrypted
		data := slices.Clone(files[i%2])
		at := a.random.IntN(len(data))
		data[at] ^= 1 << a.random.IntN(8)
		list = append(list, sabotaged{fmt.Sprintf("Bit%d", at), damaged, 5, data, locks[i%2].open, false})
	}
	for i := range 2 {
		end := a.random.IntN(len(files[i]))
		list = append(list, sabotaged{fmt.Sprintf("CutAt%d", end), damaged, 5, files[i][:end], locks[i].open, false})
	}
	inside := slices.Clone(files[0])
	inside[len(inside)/2] ^= 1
	newer := slices.Concat(bytes.ReplaceAll(files[0][:2000], []byte(`"3.7.`), []byte(`"3.9.`)), files[0][2000:])
	list = append(list,
		sabotaged{"BitWithGoodSum", damaged, 5, sealAgain(inside), nil, false},
		sabotaged{"NewerEtcd", "the snapshot is of etcd 3.9.", 5, sealAgain(newer), nil, true},
		sabotaged{"WrongKey", "the passphrase does not open the archive", 1, files[1], []string{"--passphrase-file", "/etc/hostname"}, false})
	for _, s := range list {
		if err := a.cp.WriteFile(t.Context(), judged, s.data, 0o600); err != nil {
			t.Fatal(err)
		}
		t.Run(s.name, func(t *testing.T) { a.judgeBad(t, s) })
	}
}

// sealAgain corrects the last line of a snapshot, see docs/etcd-snapshots.md.
func sealAgain(data []byte) []byte {
	content := data[:len(data)-65]
	return fmt.Appendf(slices.Clone(content), "%x\n", sha256.Sum256(content))
}

func (a *archives) judgeBad(t *testing.T, s sabotaged) {
	a.bad++
	if o := hactl(t, a.cp, a.judgement("inspect", s.open)...); (o.code == 0) != s.complete || o.code != 0 && (o.code != s.code || !strings.Contains(o.stderr, s.says)) {
		t.Errorf("inspect: exit code %d, want %d and %q\n%s%s", o.code, s.code, s.says, o.stdout, o.stderr)
	}
	if o := hactl(t, a.cp, a.judgement("verify", s.open)...); o.code != s.code || !strings.Contains(o.stdout+o.stderr, s.says) {
		t.Errorf("verify: exit code %d, want %d and %q\n%s%s", o.code, s.code, s.says, o.stdout, o.stderr)
	}
}

// incomplete saves snapshots of a node whose files do not fit its cluster.
func (a *archives) incomplete(t *testing.T) {
	cert, key := oldCA(t, "kubernetes")
	const notTheKey = "it is not the private key of"
	for _, c := range []struct {
		name, says string
		files      map[string][]byte // nil removes one
	}{
		{"OtherCA", "it is not the CA of the cluster", map[string][]byte{"pki/ca.crt": cert, "pki/ca.key": key}},
		{"OtherCAKey", notTheKey, map[string][]byte{"pki/ca.key": key}},
		{"OtherProxyKey", notTheKey, map[string][]byte{"pki/front-proxy-ca.key": key}},
		{"BrokenCA", "/etc/kubernetes/pki/ca.crt", map[string][]byte{"pki/ca.crt": cert[:100]}},
		{"NoAccountKey", "/etc/kubernetes/pki/sa.key: the snapshot does not have it", map[string][]byte{"pki/sa.key": nil}},
		{"OtherAccountKey", "it is not the public key of", map[string][]byte{"pki/sa.key": key}},
		{"OldEncryptionKey", "objects cannot be decrypted", map[string][]byte{"enc/enc.yaml": []byte(encryption)}},
	} {
		t.Run(c.name, func(t *testing.T) {
			must(t, a.cp, "sh", "-c", "rm -rf /root/whole "+judged+"; mkdir /root/whole; cp -a /etc/kubernetes/pki /etc/kubernetes/enc /root/whole")
			for file, data := range c.files {
				must(t, a.cp, "rm", "/etc/kubernetes/"+file)
				if data == nil {
					continue
				}
				if err := a.cp.WriteFile(t.Context(), "/etc/kubernetes/"+file, data, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			o := hactl(t, a.cp, "etcd", "snapshot", "save", "--plain", judged)
			must(t, a.cp, "cp", "-a", "/root/whole/.", "/etc/kubernetes")
			if o.code != 0 {
				t.Fatalf("save: exit code %d\n%s", o.code, o.stderr)
			}
			a.judgeBad(t, sabotaged{says: c.says, code: 1, complete: true})
		})
	}
	a.restartServer(t)
}

// peakScript runs hactl, and notes the memory that it and its etcd have together: in all, and
// without the pages of files, which the kernel can drop.
const peakScript = `hactl "$@" & pid=$!
while grep -q VmHWM /proc/$pid/status 2>/dev/null; do
  cat /proc/$pid/status $(pgrep -x -P $pid 'etcd|exe' | sed 's,.*,/proc/&/status,') 2>/dev/null | awk '/^VmRSS/ {a += $2} /^RssAnon/ {b += $2} END {print a+0, b+0}'
  sleep 0.05
done >/run/peaks
wait $pid`

// large verifies snapshots of 100 MB, which must take neither long nor much memory.
func (a *archives) large(t *testing.T) {
	must(t, a.cp, "sh", "-c", fillScript, "sh", fmt.Sprint(bigMaps), a.cp.Address().String())
	for _, lock := range locks {
		must(t, a.cp, "rm", "-f", judged)
		a.snapshot(t, a.cp, append(lock.save, judged)...)
		o := run(t, a.cp, append([]string{"sh", "-c", peakScript, "sh"}, append(a.judgement("verify", lock.open), "-o", "json")...)...)
		a.judgeGood(t, o)
		var all, own int64
		for line := range strings.Lines(must(t, a.cp, "cat", "/run/peaks")) {
			var x, y int64
			if _, err := fmt.Sscan(line, &x, &y); err != nil {
				t.Fatal(err)
			}
			all, own = max(all, x), max(own, y)
		}
		t.Logf("verify of %s bytes (%s) took %.1f s and %d MB of memory, %d MB with mapped files", must(t, a.cp, "stat", "-c", "%s", judged), lock.save[0], o.took.Seconds(), own>>10, all>>10)
		limit := int64(300)
		if lock.save[0] == "--passphrase-file" {
			limit += 256 // which makes it slow to guess a passphrase (scrypt with N = 2^18, filippo.io/age v1)
		}
		if o.took > budget.Time(30*time.Second) || budget.Strict() && own>>10 > limit {
			t.Errorf("want at most 30 s and %d MB", limit)
		}
	}
}
