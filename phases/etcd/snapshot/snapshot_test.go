package snapshot

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/google/go-cmp/cmp"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/workflow"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var members atomic.Int32

// startEtcd runs a real member on a loopback address, in dir, and returns its client URL.
func startEtcd(t *testing.T, dir string, adjust func(*embed.Config)) string {
	t.Helper()
	address := fmt.Sprintf("127.%d.%d.1", 16+os.Getpid()%200, members.Add(1))
	at := func(port int) []url.URL {
		return []url.URL{{Scheme: "http", Host: fmt.Sprintf("%s:%d", address, port)}}
	}
	c := embed.NewConfig()
	c.Name, c.Dir = "cp-1", dir
	c.ListenPeerUrls, c.AdvertisePeerUrls = at(2380), at(2380)
	c.ListenClientUrls, c.AdvertiseClientUrls = at(2379), at(2379)
	c.InitialCluster = "cp-1=" + c.AdvertisePeerUrls[0].String()
	c.UnsafeNoFsync = true
	c.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop())
	if adjust != nil {
		adjust(c)
	}
	e, err := embed.StartEtcd(c)
	check(t, err)
	t.Cleanup(e.Close)
	select {
	case <-e.Server.ReadyNotify():
	case <-time.After(20 * time.Second):
		t.Fatal("etcd does not get ready")
	}
	return c.AdvertiseClientUrls[0].String()
}

// saved is an etcd cluster with ten keys, and a node with files.
type saved struct {
	host *host.Local
	root string
	task Save
	user *clientv3.Client
}

func newSaved(t *testing.T) *saved {
	t.Helper()
	endpoint := startEtcd(t, t.TempDir(), nil)
	user, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}})
	check(t, err)
	t.Cleanup(func() { user.Close() })
	for i := range 10 {
		_, err := user.Put(t.Context(), fmt.Sprintf("/registry/%d", i), strings.Repeat("needle", 100))
		check(t, err)
	}
	client, err := etcd.Dial(etcd.Config{Endpoints: []string{endpoint}})
	check(t, err)
	t.Cleanup(func() { client.Close() })
	api := kubetest.NewMemory()
	check(t, api.Set(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "kubeadm-config"}, Data: map[string]string{"a": "b"}}))
	s := &saved{root: t.TempDir(), user: user}
	s.host = host.NewLocal(s.root)
	t.Cleanup(s.host.Close)
	s.task = Save{
		Host: s.host, Etcd: client, API: api, Head: Head{Node: "cp-1", KubernetesVersion: "v1.37.1"}, Now: time.Now,
		Files: map[string][]byte{"/etc/kubernetes/pki/ca.key": []byte("needle of the CA"), "/etc/kubernetes/\x1b]0;x": nil},
	}
	return s
}

func (s *saved) save(t *testing.T, file string, lock *sealed.Lock) (Save, error) {
	t.Helper()
	task := s.task
	task.File, task.Lock = file, lock
	defer task.Close()
	err := workflow.Run(t.Context(), SavePhases(), &task, workflow.Options{})
	return task, err
}

// TestSave: an archive has everything, shows nothing without its key, and can be verified.
func TestSave(t *testing.T) {
	s := newSaved(t)
	//lint:ignore SA1019 Most users have this kind of key.
	identity, err := age.GenerateX25519Identity()
	check(t, err)
	for name, c := range map[string]struct {
		lock *sealed.Lock
		key  sealed.Key
	}{
		"Plain":     {nil, sealed.Key{}},
		"Encrypted": {&sealed.Lock{Recipients: []string{identity.Recipient().String()}}, sealed.Key{Identities: []config.Secret{config.Secret(identity.String())}}},
	} {
		t.Run(name, func(t *testing.T) {
			task, err := s.save(t, "/backup/"+name, c.lock)
			check(t, err)
			data, err := os.ReadFile(path.Join(s.root, task.File))
			check(t, err)
			if shown := bytes.Contains(data, []byte("needle")); shown != (c.lock == nil) {
				t.Errorf("a secret is readable: %t", shown)
			}
			r, err := Inspect(t.Context(), s.host, task.File, c.key)
			check(t, err)
			if r.Keys != 10 || r.Revision != 11 || r.ClusterID == "" || r.EtcdVersion == "" || r.Size != int64(len(data)) || task.Member != "cp-1" {
				t.Errorf("got %+v from %q", r.Stored, task.Member)
			}
			var names []string
			for _, p := range r.Parts {
				names = append(names, p.Name)
			}
			if diff := cmp.Diff([]string{"etcd.db", "cluster/kubeadm-config.yaml", "node/etc/kubernetes/pki/ca.key"}, names); diff != "" {
				t.Errorf("parts: -want +got\n%s", diff)
			}
			if _, err := s.save(t, task.File, c.lock); err == nil {
				t.Error("a file was overwritten")
			}
			//lint:ignore SA1019 Most users have this kind of key.
			other, err := age.GenerateX25519Identity()
			check(t, err)
			var fault *faults.Fault
			_, err = Inspect(t.Context(), s.host, task.File, sealed.Key{Identities: []config.Secret{config.Secret(other.String())}})
			if c.lock != nil && (!errors.Is(err, sealed.ErrWrongIdentity) || !errors.As(err, &fault) || len(fault.Fixes) == 0) {
				t.Errorf("another key: %v", err)
			}
		})
	}
}

// TestSaveLarge: an archive can be opened even if a component reads a very large file.
func TestSaveLarge(t *testing.T) {
	s := newSaved(t)
	s.task.Files["/etc/kubernetes/large"] = make([]byte, maxFiles)
	task, err := s.save(t, "/backup/large", nil)
	check(t, err)
	for _, key := range []sealed.Key{{Encrypted: true}, {Identities: []config.Secret{"AGE-SECRET-KEY-1"}}} {
		var fault *faults.Fault
		if _, err := Inspect(t.Context(), s.host, task.File, key); !errors.As(err, &fault) || fault.Code() != faults.CodeUnsafe {
			t.Errorf("a snapshot that anyone could have made passes for an encrypted one: %v", err)
		}
	}
	r, err := Inspect(t.Context(), s.host, task.File, sealed.Key{})
	check(t, err)
	if !slices.ContainsFunc(r.Parts, func(p Part) bool { return p.Name == "node/etc/kubernetes/pki/ca.key" }) {
		t.Errorf("the snapshot only has %+v", r.Parts)
	}
}

// TestSaveAgain: a run that was killed leaves nothing for ever, and other nodes are not
// disturbed.
func TestSaveAgain(t *testing.T) {
	s := newSaved(t)
	const left, others = ".cp-1-20300101T000000Z.snapshot.hactl-1", ".cp-1-b-20300101T000000Z.snapshot.hactl-1"
	for _, name := range []string{left, others} {
		check(t, s.host.WriteFile(t.Context(), path.Join(Dir, name), []byte("half"), 0o600))
	}
	task, err := s.save(t, "", nil)
	check(t, err)
	info, err := s.host.Stat(t.Context(), Dir)
	check(t, err)
	if diff := cmp.Diff([]string{others, path.Base(task.File)}, info.Names); diff != "" {
		t.Errorf("files: -want +got\n%s", diff)
	}
	if info, err = s.host.Stat(t.Context(), task.File); err != nil || info.Mode != 0o600 {
		t.Errorf("mode %v, %v", info.Mode, err)
	}
}

// brokenDisk is an etcd with one more member, whose disk has damaged its database.
type brokenDisk struct{ Source }

func (d brokenDisk) Health(ctx context.Context) (etcd.Report, error) {
	r, err := d.Source.Health(ctx)
	r.Members = append(r.Members, etcd.MemberHealth{Member: etcd.Member{ID: 2, Name: "cp-2", ClientURLs: []string{"damaged"}}})
	return r, err
}

func (d brokenDisk) Snapshot(ctx context.Context, url string, w io.Writer) error {
	if url != "damaged" {
		return d.Source.Snapshot(ctx, url, w)
	}
	_, err := w.Write(bytes.Repeat([]byte("garbage"), 10_000))
	return err
}

// TestSaveDamaged: if the database of this node's member is damaged, another one is copied.
func TestSaveDamaged(t *testing.T) {
	s := newSaved(t)
	r, err := s.task.Etcd.Health(t.Context())
	check(t, err)
	s.task.Etcd, s.task.Own = brokenDisk{s.task.Etcd}, &etcd.Owner{Member: 2, Cluster: r.ClusterID}
	if task, err := s.save(t, "", nil); err != nil || task.Member != "cp-1" || task.Head.Keys != 10 {
		t.Errorf("%d keys of %q, %v", task.Head.Keys, task.Member, err)
	}
}

// corrupt adds a member with the alarm CORRUPT, whose database passes all checks of a copy. Alone hides the others.
type corrupt struct {
	Source
	alone bool
}

func (c corrupt) Health(ctx context.Context) (etcd.Report, error) {
	r, err := c.Source.Health(ctx)
	if err != nil {
		return r, err
	}
	member := etcd.Member{ID: 2, Name: "cp-2", ClientURLs: r.Members[0].ClientURLs}
	if c.alone {
		r.Members[0].Err = etcd.ErrUnreachable
	}
	r.Members = append(r.Members, etcd.MemberHealth{Member: member, Alarms: []string{etcd.NoSpace, "CORRUPT"}})
	return r, nil
}

// TestSaveCorrupt: a member with the alarm CORRUPT is never copied, even if it is this node's, or the only one.
func TestSaveCorrupt(t *testing.T) {
	s := newSaved(t)
	healthy := s.task.Etcd
	r, err := healthy.Health(t.Context())
	check(t, err)
	s.task.Own = &etcd.Owner{Member: 2, Cluster: r.ClusterID}
	s.task.Etcd = corrupt{Source: healthy}
	if task, err := s.save(t, "/backup/first", nil); err != nil || task.Member != "cp-1" {
		t.Errorf("the snapshot is of %q: %v", task.Member, err)
	}
	s.task.Etcd = corrupt{Source: healthy, alone: true}
	_, err = s.save(t, "/backup/second", nil)
	if _, missing := s.host.Stat(t.Context(), "/backup/second"); err == nil || missing == nil {
		t.Errorf("there is a snapshot of the corrupt member: %v", err)
	}
}

// TestSaveFails: what cannot end well leaves no archive.
func TestSaveFails(t *testing.T) {
	s := newSaved(t)
	full := hosttest.NewMemory()
	full.Handle("df", func([]string) ([]byte, error) {
		return []byte("Filesystem 1024-blocks Used Available Capacity Mounted on\n/dev/vda1 100 99 1 99% /var\n"), nil
	})
	dead, err := etcd.Dial(etcd.Config{Endpoints: []string{"http://127.0.0.1:1"}})
	check(t, err)
	defer dead.Close()
	for name, c := range map[string]struct {
		reason string
		change func(*Save)
		says   string
	}{
		"Space":   {"a full disk", func(t *Save) { t.Host = full }, "has not enough space"},
		"Cluster": {"this node has the data of another cluster", func(t *Save) { t.Own = &etcd.Owner{Member: 1, Cluster: 2} }, etcd.ErrClusters.Error()},
		"Dead":    {"no member answers", func(t *Save) { t.Etcd = dead }, "gives a copy"},
		"Node":    {"the name would lead elsewhere", func(t *Save) { t.Head.Node = "../cp-1" }, "not valid"},
		"Short":   {"a weak passphrase", func(t *Save) { t.Lock = &sealed.Lock{Passphrase: "hunter2"} }, "at least 12"},
	} {
		t.Run(name, func(t *testing.T) {
			task := s.task
			c.change(&task)
			defer task.Close()
			err := workflow.Run(t.Context(), SavePhases(), &task, workflow.Options{})
			if x := (*faults.Fault)(nil); err == nil || !strings.Contains(err.Error(), c.says) || name != "Node" && (!errors.As(err, &x) || len(x.Fixes) == 0) {
				t.Errorf("%s: %v", c.reason, err)
			}
			if info, err := task.Host.Stat(t.Context(), Dir); err == nil && len(info.Names) > 0 {
				t.Errorf("%s: left %q", c.reason, info.Names)
			}
		})
	}
}

// TestRemoval: the last good archive stays, and so does whatever is not this node's.
func TestRemoval(t *testing.T) {
	const dir = "/snapshots"
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		reason  string
		damaged []string
		task    Removal
		want    []string // that remain, beside those of others
		refused bool
	}{
		"Keep":       {"the latest stay", nil, Removal{Keep: 2}, []string{"a3", "a4"}, false},
		"KeepMore":   {"there are not as many", nil, Removal{Keep: 9}, []string{"a1", "a2", "a3", "a4"}, false},
		"Clock":      {"a4 has a time that has not come", nil, Removal{Keep: 2, Until: now.Add(150 * time.Minute)}, []string{"a2", "a3"}, false},
		"Proven":     {"the later ones may not be of use", nil, Removal{Keep: 2, Proven: "a1"}, []string{"a1", "a3", "a4"}, false},
		"DryRun":     {"nothing changes", nil, Removal{Keep: 1, DryRun: true}, []string{"a1", "a2", "a3", "a4"}, false},
		"Damaged":    {"the last good one is not among the latest", []string{"a3", "a4"}, Removal{Keep: 2}, []string{"a2", "a3", "a4"}, false},
		"AllDamaged": {"nothing can be lost", []string{"a1", "a2", "a3", "a4"}, Removal{Keep: 1}, []string{"a4"}, false},
		"Delete":     {"one by its name", nil, Removal{Name: "a2"}, []string{"a1", "a3", "a4"}, false},
		"Foreign":    {"not a snapshot", nil, Removal{Name: "notes"}, []string{"a1", "a2", "a3", "a4"}, true},
		"Cluster":    {"another cluster's", nil, Removal{Name: "other"}, []string{"a1", "a2", "a3", "a4"}, true},
		"Path":       {"a way out of the directory", nil, Removal{Name: "../snapshots/a1"}, []string{"a1", "a2", "a3", "a4"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			h := hosttest.NewMemory()
			store := func(name, cluster, node string, at time.Time) {
				head := Head{Format: format, ClusterID: cluster, Node: node, Time: at}
				var data bytes.Buffer
				check(t, write(&data, head, []source{part(databaseName, []byte(name))}, nil))
				if slices.Contains(c.damaged, name) {
					data.Bytes()[data.Len()/2] ^= 1
				}
				check(t, h.WriteFile(t.Context(), path.Join(dir, name), data.Bytes(), 0o600))
			}
			for i := range 4 {
				store(fmt.Sprintf("a%d", i+1), "c1", "cp-1", now.Add(time.Duration(i)*time.Hour))
			}
			others := []string{"node", "notes", "other"}
			store("other", "c2", "cp-1", now)
			store("node", "c1", "cp-2", now)
			check(t, h.WriteFile(t.Context(), dir+"/notes", []byte("mine"), 0o600))
			if c.task.Name != "" { // cp-2's counts as well
				check(t, h.Remove(t.Context(), dir+"/node"))
				others = others[1:]
			}

			task := c.task
			task.Host, task.Dir, task.ClusterID, task.Node = h, dir, "c1", "cp-1"
			err := workflow.Run(t.Context(), RemovalPhases(), &task, workflow.Options{})
			if (err != nil) != c.refused {
				t.Errorf("%s: %v", c.reason, err)
			}
			info, err := h.Stat(t.Context(), dir)
			check(t, err)
			if diff := cmp.Diff(append(slices.Clone(c.want), others...), info.Names); diff != "" {
				t.Errorf("%s: -want +got\n%s", c.reason, diff)
			}
			if c.task.Name == "a2" { // then one after the other, until one is left
				for _, last := range []string{"a1", "a3", "a4"} {
					task.Name, task.Removed = last, nil
					err = workflow.Run(context.Background(), RemovalPhases(), &task, workflow.Options{})
				}
				if err == nil {
					t.Error("the last good snapshot was removed")
				}
			}
		})
	}
}

// failing is a host whose files cannot be read any more after some reads.
type failing struct {
	host.Host
	left int
}

type failingFile struct {
	host.File
	h *failing
}

func (f *failing) Open(ctx context.Context, file string) (host.File, error) {
	open, err := f.Host.Open(ctx, file)
	return failingFile{open, f}, err
}

func (f failingFile) ReadAt(p []byte, at int64) (int, error) {
	if f.h.left--; f.h.left < 0 {
		return 0, errAway
	}
	return f.File.ReadAt(p, at)
}

var errAway = errors.New("the storage is away")

// TestUnread: an archive that cannot be read now is not damaged. Nobody must restore an earlier one
// because of that.
func TestUnread(t *testing.T) {
	s := newSaved(t)
	_, err := s.save(t, "/a.snapshot", nil)
	check(t, err)
	for reads, opened := 0, false; !opened; reads++ {
		_, err := Inspect(t.Context(), &failing{s.host, reads}, "/a.snapshot", sealed.Key{})
		if opened = err == nil; !opened && (!errors.Is(err, errAway) || errors.Is(err, sealed.ErrDamaged)) {
			t.Errorf("after %d reads: %v", reads, err)
		}
	}
}
