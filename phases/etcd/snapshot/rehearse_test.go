package snapshot

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdmain"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/workflow"
)

// TestMain lets a rehearsal start this program as etcd, and a decoder as an API server.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "--name=rehearsal" {
		etcdmain.Main(os.Args)
		return
	}
	if len(os.Args) > 1 && strings.HasPrefix(os.Args[1], "--etcd-servers=") {
		panic(actAsAPIServer())
	}
	os.Exit(m.Run())
}

const (
	encryption = `kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers:
  - aescbc: {keys: [{name: old, secret: AAAAAAAAAAAAAAAAAAAAAA==}, {name: one, secret: MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=}]}
  - aesgcm: {keys: [{name: one, secret: MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=}]}
  - secretbox: {keys: [{name: one, secret: MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=}]}
  - kms: {apiVersion: v2, name: vault, endpoint: unix:///run/kms.sock}
  - identity: {}
`
	apiServer = `{kind: Pod, apiVersion: v1, metadata: {name: kube-apiserver}, spec: {containers: [{name: kube-apiserver, command: [kube-apiserver, --client-ca-file=/etc/kubernetes/pki/ca.crt]}]}}`
	pki       = "/etc/kubernetes/pki/"
)

// encrypted was made with the transformers of k8s.io/apiserver v0.37.1, for the keys
// /registry/secrets/default/PROVIDER.
var encrypted = map[string]string{
	"aescbc":    "2gJd9PV2v1F0EZIv+EhAj8WRwnUGpyJUF8NnahyBThDD8UoPXjGJNpojowm5WHQdOd5fC/nH8kSAgvEnF2oS+Q==",
	"aesgcm":    "c9EQhXug/NVV2XJZmpZI8+WD0xInOOcoDDHy91k0dEGOtMLRQpuuJHSpH3VwKdg23Dwz4Kh7zUz9enxPWsV3",
	"secretbox": "jTNm5001gWVEWO/qYYrzPL75xefkiUegQJ4XpsVlX1m+nDVj8ItoQD8AaRqX0McgCZ/qtVe9oMYVBV9JeeUly6TAuyTG+zs8YwUC",
}

// authority returns the files of a new CA and of the keys of service accounts.
func authority(t *testing.T) map[string][]byte {
	t.Helper()
	key, err := certs.NewKey(certs.ECDSAP256)
	check(t, err)
	ca, err := certs.NewAuthority(certs.AuthoritySpec{CommonName: "kubernetes", Validity: time.Hour}, key, time.Now())
	check(t, err)
	private, err := certs.EncodeKey(key)
	check(t, err)
	public, err := certs.EncodePublicKey(key.Public())
	check(t, err)
	return map[string][]byte{pki + "ca.crt": certs.EncodeCert(ca.Cert), pki + "ca.key": private, pki + "sa.key": private, pki + "sa.pub": public}
}

// newCluster is an etcd with the objects of an API server.
func newCluster(t *testing.T) *saved {
	s := newSaved(t)
	_, err := s.user.Delete(t.Context(), "/registry/", clientv3.WithPrefix())
	check(t, err)
	s.task.Files = authority(t)
	s.task.Files["/etc/kubernetes/manifests/kube-apiserver.yaml"] = []byte(apiServer)
	s.task.Files["/etc/kubernetes/enc.yaml"] = []byte(encryption)
	object := runtime.Unknown{TypeMeta: runtime.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"}, Raw: s.task.Files[pki+"ca.crt"]}
	data, err := object.Marshal()
	check(t, err)
	values := map[string]string{
		rootCA: "k8s\x00" + string(data), "/registry/example.com/widgets/a": `{"kind":"Widget"}`,
		"/registry/secrets/default/kms": "k8s:enc:kms:v2:vault:x", "compact_rev_key": "1",
	}
	for provider, text := range encrypted {
		data, err := base64.StdEncoding.DecodeString(text)
		check(t, err)
		values["/registry/secrets/default/"+provider] = "k8s:enc:" + provider + ":v1:one:" + string(data)
	}
	for key, value := range values {
		_, err := s.user.Put(t.Context(), key, value)
		check(t, err)
	}
	return s
}

func (s *saved) rehearse(t *testing.T, file string, adjust func(*Rehearsal)) (*Rehearsal, error) {
	t.Helper()
	self, err := os.Executable()
	check(t, err)
	r := &Rehearsal{Host: s.host, File: file, Program: self, Now: time.Now}
	if adjust != nil {
		adjust(r)
	}
	err = workflow.Run(t.Context(), RehearsalPhases(), r, workflow.Options{})
	check(t, r.Close())
	if _, missing := os.Stat(r.dir); r.dir != "" && !errors.Is(missing, os.ErrNotExist) {
		t.Errorf("%s is left", r.dir)
	}
	return r, err
}

// TestRehearsal: a good archive has no findings, and each defect is named.
func TestRehearsal(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can create a network namespace")
	}
	t.Setenv("PATH", "") // it needs no setpriv, which is too old on RHEL 8
	t.Setenv("ETCD_NAME", "conflicts-with-the-flag")
	s := newCluster(t)
	other := authority(t)
	good := s.task.Files
	for name, c := range map[string]struct {
		change map[string][]byte // nil removes a file
		says   []string
	}{
		"Good":         {},
		"OtherCA":      {other, []string{pki + "ca.crt: it is not the CA of the cluster"}},
		"OtherCAKey":   {map[string][]byte{pki + "ca.key": other[pki+"ca.key"]}, []string{pki + "ca.key: it is not the private key"}},
		"NoAccountKey": {map[string][]byte{pki + "sa.key": nil}, []string{pki + "sa.key: the snapshot does not have it"}},
		"OtherAccount": {map[string][]byte{pki + "sa.pub": other[pki+"sa.pub"]}, []string{pki + "sa.pub: it is not the public key"}},
		"OldKey": {
			map[string][]byte{"/etc/kubernetes/enc.yaml": []byte(strings.ReplaceAll(encryption, "MDEy", "MDEz"))},
			[]string{`3 objects cannot be decrypted, such as "/registry/secrets/default/aescbc"`},
		},
		"NoKey": {map[string][]byte{"/etc/kubernetes/enc.yaml": nil}, []string{"3 objects cannot be decrypted"}},
	} {
		t.Run(name, func(t *testing.T) {
			s.task.Files = map[string][]byte{}
			for _, files := range []map[string][]byte{good, c.change} {
				for file, data := range files {
					if s.task.Files[file] = data; data == nil {
						delete(s.task.Files, file)
					}
				}
			}
			_, err := s.save(t, "/"+name, nil)
			check(t, err)
			r, err := s.rehearse(t, "/"+name, nil)
			check(t, err)
			var found []string
			for i, f := range r.Findings {
				found = append(found, f.What)
				if i >= len(c.says) || !strings.Contains(f.What, c.says[i]) || len(f.Fix) == 0 {
					t.Errorf("found %+v", f)
				}
			}
			if len(found) != len(c.says) {
				t.Errorf("found %q, want %q", found, c.says)
			}
			if want := [3]int{6, 3, 1}; c.says == nil && [3]int{r.Objects, r.Encrypted, r.External} != want {
				t.Errorf("%d objects, %d decrypted, %d for a KMS, want %v", r.Objects, r.Encrypted, r.External, want)
			}
		})
	}
}

// An etcd host never has the keys of the API servers, so its snapshot is not worse for lacking them.
func TestRehearsalOfAnEtcdHost(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can create a network namespace")
	}
	s := newCluster(t)
	delete(s.task.Files, "/etc/kubernetes/manifests/kube-apiserver.yaml")
	delete(s.task.Files, "/etc/kubernetes/enc.yaml")
	_, err := s.save(t, "/host", nil)
	check(t, err)
	r, err := s.rehearse(t, "/host", nil)
	check(t, err)
	if len(r.Findings) > 0 || r.KeysElsewhere != 3 || r.Encrypted != 0 {
		t.Errorf("%d objects decrypted, %d with keys elsewhere; found %+v", r.Encrypted, r.KeysElsewhere, r.Findings)
	}
}

// TestRehearsalFails: nothing is left of a rehearsal that fails, or that was killed.
func TestRehearsalFails(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can create a network namespace")
	}
	s := newCluster(t)
	_, err := s.user.Put(t.Context(), "/registry/pods/default/\x1b[2J", "not an object")
	check(t, err)
	_, err = s.save(t, "/a", &sealed.Lock{Passphrase: "a long passphrase", Work: 10})
	check(t, err)
	asked := 0
	with := func(program string) func(*Rehearsal) {
		return func(r *Rehearsal) {
			r.Key.Passphrase = func() (config.Secret, error) { asked++; return "a long passphrase", nil }
			r.Program = program
		}
	}
	self, err := os.Executable()
	check(t, err)
	killed := filepath.Join(database.ScratchDir, rehearsalPrefix+"test")
	check(t, os.MkdirAll(killed, 0o700))
	check(t, os.Chtimes(killed, time.Time{}, time.Now().Add(-time.Hour)))
	r, err := s.rehearse(t, "/a", with(self))
	check(t, err)
	if diff := cmp.Diff([]string{`1 objects cannot be read, such as "/registry/pods/default/\x1b[2J"`}, []string{r.Findings[0].What}); diff != "" || asked != 1 {
		t.Errorf("asked %d times; findings -want +got\n%s", asked, diff)
	}
	if _, err := os.Stat(killed); err == nil {
		t.Error("the directory of a run that was killed is left")
	}
	var fault *faults.Fault
	if _, err := s.rehearse(t, "/a", with("/bin/false")); !errors.As(err, &fault) || !strings.Contains(fault.Why.Error(), "etcd has ended") {
		t.Errorf("etcd does not start: %v", err)
	}
}

// TestRehearsalBlame: a snapshot is not blamed for an etcd that is too old for it.
func TestRehearsalBlame(t *testing.T) {
	for installed, says := range map[string]string{"3.4.16": "is too old", "3.5.24": "is too old", "3.6.0": "does not work with the restored data"} {
		h := hosttest.NewMemory()
		h.Handle("/usr/bin/etcd", func([]string) ([]byte, error) { return []byte("etcd Version: " + installed + "\n"), nil })
		r := &Rehearsal{Host: h, Program: "/usr/bin/etcd", Stored: Stored{Head: Head{EtcdVersion: "3.6.8"}}}
		if err := r.explain(t.Context(), errors.New("etcd has ended")); !strings.Contains(err.Error(), says) {
			t.Errorf("with etcd %s: %v", installed, err)
		}
	}
}

// Neither authentication nor the empty key that a restore leaves is a defect of a snapshot.
func TestRehearsalOfRestoredCluster(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can create a network namespace")
	}
	s, ctx := newCluster(t), t.Context()
	for i := range 60 { // several ranges
		_, err := s.user.Put(ctx, fmt.Sprint("/other/", i), strings.Repeat("x", 100_000))
		check(t, err)
	}
	_, err := s.save(t, "/first", nil)
	check(t, err)
	first, err := Open(ctx, s.host, "/first", sealed.Key{})
	check(t, err)
	defer first.Close()
	dir := t.TempDir()
	check(t, first.Restore("cp-1", rehearsalPeer, database.Dirs{Data: dir}))
	client, err := etcd.Dial(etcd.Config{Endpoints: []string{startEtcd(t, dir, nil)}})
	check(t, err)
	defer client.Close()
	_, err = client.Keys().UserAdd(ctx, "root", "secret")
	check(t, err)
	_, err = client.Keys().UserGrantRole(ctx, "root", "root")
	check(t, err)
	health, err := client.Health(ctx)
	check(t, err)
	_, err = client.Keys().AuthEnable(ctx)
	check(t, err)

	var explained interface{ Fix() []string }
	err = client.Snapshot(ctx, client.Keys().Endpoints()[0], io.Discard)
	if !errors.As(err, &explained) || !strings.Contains(fmt.Sprint(explained.Fix()), "grant-role") {
		t.Errorf("without the role root: %v", err)
	}

	root, err := clientv3.New(clientv3.Config{Endpoints: client.Keys().Endpoints(), Username: "root", Password: "secret"})
	check(t, err)
	defer root.Close()
	s.task.Etcd = loggedIn{root, health}
	_, err = s.save(t, "/second", nil)
	check(t, err)
	r, err := s.rehearse(t, "/second", nil)
	if err != nil || len(r.Findings) > 0 || r.summary.Served != first.Keys {
		t.Errorf("%d of %d keys: %+v, %v", r.summary.Served, first.Keys, r.Findings, err)
	}
}

// loggedIn is a Source with a password.
type loggedIn struct {
	client *clientv3.Client
	health etcd.Report
}

func (l loggedIn) Health(context.Context) (etcd.Report, error) { return l.health, nil }

func (l loggedIn) Snapshot(ctx context.Context, _ string, w io.Writer) error {
	r, err := l.client.SnapshotWithVersion(ctx)
	if err != nil {
		return err
	}
	defer r.Snapshot.Close()
	_, err = io.Copy(w, r.Snapshot)
	return err
}
