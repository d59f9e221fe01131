package recovery

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/etcd/peer"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/cri/critest"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/testing/porttest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var nodes atomic.Int32

// node is a machine with real files and a real member of etcd, which a kubelet in memory
// starts from its manifest.
type node struct {
	*host.Local
	t        *testing.T
	root     string
	address  string
	services *hosttest.Memory
	runtime  *critest.Memory
	etcd     *embed.Etcd
	log      string // the --wal-dir of etcd
	tasks    int
	fuse     int // the change of a file that fails, and all after it
}

var errKilled = errors.New("killed")

func (n *node) Services() host.Services { return n.services.Services() }

func (n *node) change() error {
	if n.fuse--; n.fuse < 0 {
		return errKilled
	}
	return nil
}

func (n *node) Rename(ctx context.Context, from, to string) error {
	if err := n.change(); err != nil {
		return err
	}
	return n.Local.Rename(ctx, from, to)
}

func (n *node) WriteFile(ctx context.Context, file string, data []byte, perm fs.FileMode) error {
	if err := n.change(); err != nil {
		return err
	}
	return n.Local.WriteFile(ctx, file, data, perm)
}

func (n *node) RemoveAll(ctx context.Context, paths ...string) error {
	if err := n.change(); err != nil {
		return err
	}
	return n.Local.RemoveAll(ctx, paths...)
}

func newNode(t *testing.T) *node {
	n := &node{
		t: t, root: t.TempDir(), address: fmt.Sprintf("127.%d.%d.3", 16+os.Getpid()%200, nodes.Add(1)),
		services: hosttest.NewMemory(), runtime: critest.NewMemory(), fuse: 1000,
	}
	n.Local = host.NewLocal(n.root)
	t.Cleanup(n.Local.Close)
	t.Cleanup(n.end)
	text := fmt.Sprintf(`{apiVersion: v1, kind: Pod, metadata: {name: etcd}, spec: {containers: [{name: etcd, command: [etcd,
		--name=cp-1, --initial-advertise-peer-urls=%s, --advertise-client-urls=%s, --initial-cluster="cp-0=https://127.0.0.250:2380,cp-1=%[1]s", --initial-cluster-state=existing]}]}}`, n.url("https", 2380), n.url("http", 2379))
	check(t, n.WriteFile(t.Context(), staticpod.Path(config.ManifestsDir, "etcd"), []byte(text), 0o600))
	n.services.SetService(config.KubeletUnit, host.ServiceStatus{})
	n.services.HandleService(config.KubeletUnit, func(a host.ServiceAction) error {
		if a != host.StopService {
			n.boot()
		}
		return nil
	})
	n.runtime.OnSandbox(func(a cri.SandboxAction, _ cri.Sandbox) error {
		if a == cri.Stop {
			n.end()
		}
		return nil
	})
	return n
}

func (n *node) url(scheme string, port int) string {
	return fmt.Sprintf("%s://%s:%d", scheme, n.address, port)
}

// boot starts etcd if it has a manifest and does not run.
func (n *node) boot() {
	if n.etcd != nil || !nodefiles.Any(n.t.Context(), n.Local, staticpod.Path(config.ManifestsDir, "etcd")) {
		return
	}
	parse := func(text string) []url.URL {
		u, err := url.Parse(text)
		check(n.t, err)
		return []url.URL{*u}
	}
	c := embed.NewConfig()
	c.Name, c.Dir = "cp-1", filepath.Join(n.root, config.DefaultEtcdDir)
	if n.log != "" {
		c.WalDir = filepath.Join(n.root, n.log)
	}
	c.ListenPeerUrls, c.AdvertisePeerUrls = parse(n.url("https", 2380)), parse(n.url("https", 2380))
	c.ListenClientUrls, c.AdvertiseClientUrls = parse(n.url("http", 2379)), parse(n.url("http", 2379))
	c.InitialCluster = "cp-1=" + n.url("https", 2380)
	c.TickMs, c.ElectionMs = 10, 100
	c.PeerAutoTLS, c.UnsafeNoFsync = true, true
	c.ZapLoggerBuilder = embed.NewZapLoggerBuilder(zap.NewNop())
	porttest.AwaitFree(n.t, c.ListenPeerUrls[0], c.ListenClientUrls[0])
	e, err := embed.StartEtcd(c)
	check(n.t, err)
	n.etcd = e
	n.runtime.SetSandbox(cri.Sandbox{ID: "etcd", Namespace: "kube-system", Pod: "etcd-cp-1"})
}

func (n *node) end() {
	if n.etcd != nil {
		n.etcd.Server.HardStop() // without a quorum, it would not end otherwise
		n.etcd.Close()
		for _, p := range n.etcd.Peers {
			_ = p.Close() // right after a start, etcd leaves this to a goroutine
		}
		n.etcd = nil
	}
}

func (n *node) task() *Task {
	n.tasks++
	now := time.Now().Add(time.Duration(n.tasks) * time.Hour)
	dial := func(_ context.Context, endpoints []string) (etcd.Cluster, func() error, error) {
		c, err := etcd.Dial(etcd.Config{Endpoints: endpoints})
		return c, c.Close, err
	}
	return &Task{
		Node: staticpods.Node{Host: n, Runtime: n.runtime, Name: "cp-1"}, Dial: dial, CertDir: config.DefaultCertsDir,
		Presence: func(ctx context.Context, peerURL string) (voters, running []etcd.Member, err error) {
			const own = config.DefaultEtcdDir + "/fixtures/peer/"
			return peer.Presence(ctx, n.ReadFile, etcd.Credentials{CA: own + "cert.pem", Cert: own + "cert.pem", Key: own + "key.pem"}, peerURL)
		},
		OwnLogEnd: func(d database.Dirs) (peer.Position, error) { return database.LogEnd(n.real(d)) },
		Members:   func(dir string) ([]etcd.Member, error) { return database.Members(filepath.Join(n.root, dir)) },
		Rebuild: func(ctx context.Context, from database.Dirs, name, peerURL string, to database.Dirs) error {
			return database.Rebuild(ctx, n.real(from), name, peerURL, n.real(to))
		},
		Serves: func(context.Context) error { return nil },
		Now:    func() time.Time { return now }, Patience: time.Millisecond,
	}
}

// real returns where directories of the node are on this machine.
func (n *node) real(d database.Dirs) database.Dirs {
	d.Data = filepath.Join(n.root, d.Data)
	if d.Log != "" {
		d.Log = filepath.Join(n.root, d.Log)
	}
	return d
}

func (n *node) recover(task *Task) error {
	return workflow.Run(n.t.Context(), append(Phases(), FinishPhase()), task, workflow.Options{})
}

// user returns a client of etcd.
func (n *node) user() *clientv3.Client {
	n.t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{n.url("http", 2379)}})
	check(n.t, err)
	n.t.Cleanup(func() { c.Close() })
	return c
}

// loseQuorum writes a key, and adds a member that never starts.
func (n *node) loseQuorum(key string) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), 10*time.Second)
	defer cancel()
	user := n.user()
	_, err := user.Put(ctx, key, "x")
	check(n.t, err)
	_, err = user.MemberAdd(ctx, []string{"https://127.0.0.1:1"})
	check(n.t, err)
}

// TestRecover: wherever a run is killed, the next one ends with all keys in a cluster of one
// member, and with the old data aside.
func TestRecover(t *testing.T) {
	t.Run("Usual", func(t *testing.T) {
		t.Parallel()
		recoverKilled(t, newNode(t))
	})
	t.Run("Log", func(t *testing.T) {
		t.Parallel()
		n := newNode(t)
		n.log = config.DefaultEtcdDir + "/wal"
		file := staticpod.Path(config.ManifestsDir, "etcd")
		text, err := n.ReadFile(t.Context(), file)
		check(t, err)
		check(t, n.WriteFile(t.Context(), file, []byte(strings.Replace(string(text), "--name=cp-1,", "--name=cp-1, --wal-dir="+n.log+",", 1)), 0o600))
		recoverKilled(t, n)
	})
}

func recoverKilled(t *testing.T, n *node) {
	check(t, n.Services().Start(t.Context(), config.KubeletUnit))
	for i, killed := 0, true; killed; i++ {
		n.loseQuorum(fmt.Sprint(i))
		n.fuse = i
		err := n.recover(n.task())
		if killed = err != nil; killed && !errors.Is(err, errKilled) {
			t.Fatalf("change %d: %v", i, err)
		}
		n.fuse = 1000
		task := n.task()
		if killed {
			if err := n.recover(task); err != nil {
				t.Fatalf("change %d: again: %v", i, err)
			}
			if old, err := database.Members(filepath.Join(n.root, task.Backup)); err != nil || len(old) != 2 {
				t.Errorf("change %d: the old data in %q has the members %v, %v", i, task.Backup, old, err)
			}
		}
		if info, err := n.Stat(t.Context(), config.DefaultEtcdDir); err != nil || n.log != "" && strings.Count(strings.Join(info.Names, " ")+" ", "-log ") != i+1 {
			t.Errorf("change %d: %v, the old logs should be there: %s", i, err, info.Names)
		}
		r, err := n.user().Get(t.Context(), "", clientv3.WithPrefix())
		check(t, err)
		if len(r.Kvs) != i+1 {
			t.Errorf("change %d: %d keys", i, len(r.Kvs))
		}
		if err := n.recover(n.task()); code(err) != faults.CodeUnsafe || !strings.Contains(err.Error(), "nothing to recover") {
			t.Errorf("change %d: a healthy cluster: %v", i, err)
		}
		if i > 20 {
			t.Fatal("it never ends")
		}
	}
	manifest, err := n.ReadFile(t.Context(), staticpod.Path(config.ManifestsDir, "etcd"))
	if err != nil || !strings.Contains(string(manifest), "--initial-cluster=cp-1="+n.url("https", 2380)+"\n") || strings.Contains(string(manifest), "existing") {
		t.Errorf("%v, manifest\n%s", err, manifest)
	}
}

// TestRecoverLater: a run that was killed before its last step, and was not repeated, does not
// count when the cluster loses its quorum again.
func TestRecoverLater(t *testing.T) {
	n := newNode(t)
	check(t, n.Services().Start(t.Context(), config.KubeletUnit))
	for i := range 3 {
		n.loseQuorum(fmt.Sprint(i))
		manifest, err := n.ReadFile(t.Context(), staticpod.Path(config.ManifestsDir, "etcd"))
		check(t, err)
		task := n.task()
		check(t, n.recover(task))
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		r, err := n.user().Get(ctx, "", clientv3.WithPrefix())
		if err != nil || len(r.Kvs) != i+1 {
			t.Fatalf("run %d: %v, %v", i, r, err)
		}
		check(t, n.WriteFile(t.Context(), staticpod.Path(config.ManifestsDir, state.BeforeRecoveryName), manifest, 0o600))
	}
}

// TestReturned: if the other members come back while this node's member stops, it stays one of them.
func TestReturned(t *testing.T) {
	n := newNode(t)
	check(t, n.Services().Start(t.Context(), config.KubeletUnit))
	n.loseQuorum("a")
	others := etcdtest.NewMemory("cp-1", n.url("https", 2380))
	for _, name := range []string{"cp-2", "cp-3"} {
		others.Join(name, "https://"+name+":2380")
	}
	check(t, others.Kill("cp-1"))
	task := n.task()
	dial := task.Dial
	task.Dial = func(ctx context.Context, endpoints []string) (etcd.Cluster, func() error, error) {
		if n.etcd == nil {
			return others, func() error { return nil }, nil
		}
		return dial(ctx, endpoints)
	}
	if err := n.recover(task); code(err) != faults.CodeUnsafe || !strings.Contains(err.Error(), "without this node's member") {
		t.Error(err)
	}
	if info, err := n.Stat(t.Context(), config.DefaultEtcdDir); n.etcd == nil || err != nil || strings.Contains(fmt.Sprint(info.Names), "backup") {
		t.Errorf("etcd runs: %t; its directory has %v, %v", n.etcd != nil, info.Names, err)
	}
}

func code(err error) faults.Code {
	var f *faults.Fault
	if !errors.As(err, &f) || len(f.Fixes) == 0 {
		return 0
	}
	return f.Code()
}

// TestStart: a member that only needs its kubelet keeps its data.
func TestStart(t *testing.T) {
	n := newNode(t)
	n.boot()
	_, err := n.user().Put(t.Context(), "a", "b")
	check(t, err)
	n.end()
	task := n.task()
	check(t, n.recover(task))
	if !task.Quorum || task.Backup != "" {
		t.Errorf("quorum %t, backup %q", task.Quorum, task.Backup)
	}
	info, err := n.Stat(t.Context(), config.DefaultEtcdDir)
	if err != nil || strings.Contains(fmt.Sprint(info.Names), "backup") {
		t.Errorf("%v, %v", info.Names, err)
	}
}

// TestDamaged: damaged data is left as it is.
func TestDamaged(t *testing.T) {
	n := newNode(t)
	n.boot()
	n.end()
	db := filepath.Join(n.root, config.DefaultEtcdDir, "member/snap/db")
	garbage := []byte(strings.Repeat("garbage", 10_000))
	check(t, os.WriteFile(db, garbage, 0o600))
	err := n.recover(n.task())
	if code(err) != faults.CodeUnsafe || !strings.Contains(err.Error(), "damaged") {
		t.Error(err)
	}
	if data, err := os.ReadFile(db); err != nil || string(data) != string(garbage) {
		t.Errorf("the data has changed: %v", err)
	}
}

// TestRefused: nothing changes if the data of this node is not the right one.
func TestRefused(t *testing.T) {
	type logs map[string]peer.Position // of the members that answer; cp-1 is this node's
	end := peer.Position{Term: 2, Index: 100}
	for name, c := range map[string]struct {
		reason string
		logs   logs
		err    error
		says   string
	}{
		"Later":     {"another member has more, even if it has applied less", logs{"cp-1": end, "cp-2": {Term: 2, Index: 101}}, nil, "cp-2 at https://10.0.0.2:2380 has later data"},
		"Term":      {"a later leader has written to a shorter log", logs{"cp-1": end, "cp-2": {Term: 3, Index: 99}}, nil, "has later data"},
		"Silent":    {"another member has more, and this one does not answer", logs{"cp-2": {Term: 2, Index: 101}}, nil, "has later data"},
		"Unknown":   {"another member does not say what it has", logs{"cp-1": end, "cp-2": {Index: 1}}, nil, "does not say whether"},
		"Elsewhere": {"the others go on", logs{"cp-2": end, "cp-3": end, "cp-4": end}, nil, "without this node's member"},
		"Clusters":  {"an old cluster is back", logs{"cp-1": end}, etcd.ErrClusters, "another etcd cluster"},
		"Declined":  {"the user does not agree", logs{"cp-1": end, "cp-2": end}, nil, "not confirmed"},
		"Earlier":   {"another member has less, and the user does not agree", logs{"cp-1": end, "cp-2": {Term: 1, Index: 200}}, nil, "not confirmed"},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.boot() // for its data
			n.services.SetService(config.KubeletUnit, host.ServiceStatus{Active: true})
			cluster := etcdtest.NewMemory("cp-1", n.url("https", 2380))
			for i := 1; i <= 5; i++ {
				name := fmt.Sprintf("cp-%d", i)
				if i > 1 {
					cluster.Join(name, fmt.Sprintf("https://10.0.0.%d:2380", i))
				}
				check(t, cluster.Edit(name, func(m *etcd.MemberHealth) { m.Applied = 300 - c.logs[name].Index }))
				if c.logs[name].Index == 0 {
					check(t, cluster.Kill(name))
				}
			}
			cluster.Intercept(func(etcdtest.Method) error { return c.err })
			n.fuse = 0
			task := n.task()
			task.Dial = func(context.Context, []string) (etcd.Cluster, func() error, error) {
				return cluster, func() error { return nil }, nil
			}
			task.OwnLogEnd = func(database.Dirs) (peer.Position, error) { return end, nil }
			task.LogEnd = func(_ context.Context, _ uint64, m etcd.Member, lost []etcd.Member) (peer.Position, error) {
				if len(lost) != 3 || c.logs[m.Name].Term == 0 {
					return peer.Position{}, errors.New("no answer")
				}
				return c.logs[m.Name], nil
			}
			check(t, cluster.Edit("cp-1", func(m *etcd.MemberHealth) { m.Alarms = []string{"CORRUPT"} }))
			warned := false
			task.Ask = func(_ context.Context, text string) (bool, error) {
				if !warned {
					t.Error("nothing says that the data is corrupt")
				}
				if !strings.Contains(text, "2 of 5 voting members answer") {
					t.Errorf("asked %q", text)
				}
				return false, nil
			}
			err := workflow.Run(t.Context(), Phases(), task, workflow.Options{Notify: func(e workflow.Event) { warned = warned || e.Kind == workflow.Warning }})
			if err == nil || !strings.Contains(err.Error(), c.says) || c.says != "not confirmed" && code(err) != faults.CodeUnsafe {
				t.Errorf("%s: %v", c.reason, err)
			}
			if n.etcd == nil {
				t.Error("etcd was stopped")
			}
		})
	}
}

func TestResetIsNotForTheSurvivor(t *testing.T) {
	actions := faults.FixesOf(refused(etcd.ErrClusters)).Commands()
	if len(actions) != 1 || actions[0].Place != faults.ChosenHost {
		t.Errorf("got %+v", actions)
	}
}
