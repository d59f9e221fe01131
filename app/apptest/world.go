// Package apptest has machines and clusters in memory, on which tests run use
// cases.
package apptest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/cri/critest"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/machine/preflight"
)

// What the user gives, to be looked for where it must not stand.
const (
	KnownToken = "abcdef.fedcba9876543210"
	KnownKey   = "5ec2e7c0ffee5ec2e7c0ffee5ec2e7c0ffee5ec2e7c0ffee5ec2e7c0ffee5ec2"
)

// World is a machine in memory with systemd, containerd and a kubelet, which
// brings the control plane up from its manifests once it is started.
type World struct {
	T       *testing.T
	Host    *hosttest.Memory
	API     *kubetest.Memory
	Runtime *critest.Memory
	Start   time.Time // of the bubble
	Up      atomic.Bool
	Holder  atomic.Pointer[string] // of the lock
	// NodeName is that of the node that the kubelet registers.
	NodeName string
	// Balancer is who answers at the control-plane endpoint, nil for the
	// machine's own API server.
	Balancer func(context.Context) (net.Conn, error)

	// Each change counts; the one that brings fuse to 0 fails. With dead set,
	// all later ones do, too: the process has died.
	Changes atomic.Int64
	Fuse    atomic.Int64
	Dead    atomic.Bool

	// userFiles has the base names of the files that the test has written.
	userFiles sync.Map
}

var ErrFuse = errors.New("the fuse is blown")

// NewWorld must be called in a bubble of testing/synctest.
func NewWorld(t *testing.T) *World {
	w := &World{T: t, Host: hosttest.NewMemory(), API: kubetest.NewMemory(), Runtime: critest.NewMemory(), Start: time.Now(), NodeName: "cp-1"}
	w.File("/proc/self/status", "Uid:\t0\t0\t0\t0\nCpus_allowed_list:\t0-3\n", 0o444)
	w.File("/proc/meminfo", "MemTotal: 8000000 kB\n", 0o444)
	w.File("/proc/swaps", "Filename Type Size Used Priority\n", 0o444)
	w.File("/proc/sys/net/ipv4/ip_forward", "1\n", 0o644)
	for _, tool := range []string{"losetup", "mount", "cp"} {
		w.File("/usr/bin/"+tool, "", 0o755)
	}
	w.Host.Handle("kubelet", func([]string) ([]byte, error) { return []byte("Kubernetes v1.37.1\n"), nil })
	w.Host.SetService(config.KubeletUnit, host.ServiceStatus{})
	for _, d := range []defaults.Default{defaults.Renewal, defaults.Snapshots} {
		w.Host.SetService(d.Timer, host.ServiceStatus{})
	}
	w.Host.HandleService(config.KubeletUnit, func(a host.ServiceAction) error {
		if err := w.Change(); err != nil {
			return err
		}
		if a == host.RestartService {
			return w.Boot()
		}
		return nil
	})
	w.API.Intercept(func(v kube.Verb, obj runtime.Object) error {
		if !w.Up.Load() {
			return &url.Error{Op: "Get", URL: "https://10.0.0.11:6443", Err: syscall.ECONNREFUSED}
		}
		if v == kubetest.Get || v == kubetest.List {
			return nil
		}
		checkObject(t, v, obj)
		return w.Change()
	})
	w.API.HandleRaw("/readyz", func() ([]byte, error) { return nil, w.healthy(t.Context(), "") })
	return w
}

// Boot is the kubelet: it wants its files and gives what a control plane
// gives.
func (w *World) Boot() error {
	for _, f := range []string{"/var/lib/kubelet/config.yaml", "/etc/kubernetes/kubelet.conf", "/etc/kubernetes/manifests/kube-apiserver.yaml"} {
		if _, err := w.Host.ReadFile(w.T.Context(), f); err != nil {
			return err
		}
	}
	w.File("/var/lib/kubelet/pki/kubelet-client-current.pem", "certificate and key", 0o600)
	time.AfterFunc(3*time.Second, func() { w.Up.Store(true) })
	time.AfterFunc(4*time.Second, func() {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: w.NodeName}}
		if w.API.Get(context.Background(), node) != nil { // a kubelet that restarts keeps its Node
			_ = w.API.Set(node)
		}
	})
	return nil
}

func (w *World) healthy(context.Context, string) error {
	if w.Up.Load() {
		return nil
	}
	return syscall.ECONNREFUSED
}

// Change counts, and fails if it is the fuse's.
func (w *World) Change() error {
	w.Changes.Add(1)
	if left := w.Fuse.Add(-1); left == 0 || left < 0 && w.Dead.Load() {
		return ErrFuse
	}
	return nil
}

func (w *World) File(path, content string, perm fs.FileMode) {
	w.T.Helper()
	w.noteUserFile(path)
	if err := w.Host.WriteFile(context.Background(), path, []byte(content), perm); err != nil {
		w.T.Fatal(err)
	}
}

// Now is the clock: that of a bubble begins too long ago for preflight.
func (w *World) Now() time.Time {
	return time.Date(2026, 11, 21, 4, 0, 0, 0, time.UTC).Add(time.Since(w.Start))
}

func (w *World) Ports() app.Ports {
	return app.Ports{
		Host:        Counted{w.Host, w},
		DialAPI:     func(host.Files, string, []string) kube.API { return w.API },
		DialRuntime: func(string) (cri.Runtime, func()) { return w.Runtime, func() {} },
		Healthy:     w.healthy,
		Sync:        func(context.Context, string) (time.Duration, error) { return time.Millisecond, nil },
		EtcdSync: func(context.Context, host.Files, etcd.Credentials, string) (time.Duration, error) {
			return 2 * time.Millisecond, nil
		},
		Hostname:   func() (string, error) { return "cp-1", nil },
		Executable: func() (string, error) { return "/usr/local/bin/hactl", nil },
		Address:    func() (netip.Addr, error) { return netip.MustParseAddr("10.0.0.11"), nil },
		Addresses:  func() ([]netip.Prefix, error) { return []netip.Prefix{netip.MustParsePrefix("10.0.0.11/24")}, nil },
		DialTCP:    w.dialTCP,
		EtcdPresence: func(context.Context, host.Files, string, string) ([]etcd.Member, []etcd.Member, error) {
			return nil, nil, etcd.ErrUnreachable
		},
		Resolve: func(context.Context, string) ([]netip.Addr, error) {
			return []netip.Addr{netip.MustParseAddr("10.0.0.5")}, nil
		},
		Release: func(context.Context, string) (string, error) { return "", errors.New("no network") },
		Now:     w.Now,
		Lock:    w.Lock,
		Checks: func(t *preflight.Task) {
			t.Resolve = func(context.Context, string) ([]netip.Addr, error) {
				return []netip.Addr{netip.MustParseAddr("10.0.0.5")}, nil
			}
			t.Interfaces = func() ([]netip.Prefix, error) {
				return []netip.Prefix{netip.MustParsePrefix("10.0.0.11/24")}, nil
			}
			t.Listen = func(string) error { return nil }
			t.Verify = func(context.Context, string) (warnings, problems []error) { return nil, nil }
			t.Proxy = func(*http.Request) (*url.URL, error) { return nil, nil }
			t.Path = []string{"/usr/bin"}
		},
	}
}

// Lock is that of the machine.
func (w *World) Lock(_ context.Context, holder string) (func() error, error) {
	if !w.Holder.CompareAndSwap(nil, &holder) {
		return nil, &host.LockedError{Path: host.LockPath, Holder: *w.Holder.Load()}
	}
	return func() error { w.Holder.Store(nil); return nil }, nil
}

// Counted is the machine with every change of a file counted.
type Counted struct {
	*hosttest.Memory
	W *World
}

func (c Counted) WriteFile(ctx context.Context, path string, data []byte, perm fs.FileMode) error {
	if err := c.W.Change(); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	c.W.checkFile(path)
	return c.Memory.WriteFile(ctx, path, data, perm)
}

func (c Counted) ReplaceFiles(ctx context.Context, files ...host.Content) error {
	for i := range files { // a process can be killed between two files
		if err := c.W.Change(); err != nil {
			return fmt.Errorf("replace %s: %w", files[i].Path, err)
		}
		if err := c.Memory.ReplaceFiles(ctx, files[i]); err != nil {
			return err
		}
	}
	return nil
}

func (c Counted) WritePrivate(ctx context.Context, dir string, files map[string][]byte) error {
	for name, data := range files {
		if err := c.W.Change(); err != nil {
			return fmt.Errorf("write %s: %w", name, err)
		}
		c.W.checkFile(path.Join(dir, name))
		if err := c.Memory.WritePrivate(ctx, dir, map[string][]byte{name: data}); err != nil {
			return err
		}
	}
	return nil
}

func (c Counted) Mkdir(ctx context.Context, path string, perm fs.FileMode) error {
	if _, err := c.Stat(ctx, path); err != nil {
		if err := c.W.Change(); err != nil {
			return fmt.Errorf("make %s: %w", path, err)
		}
	}
	return c.Memory.Mkdir(ctx, path, perm)
}

func (c Counted) Remove(ctx context.Context, path string) error {
	if err := c.W.Change(); err != nil {
		return err
	}
	return c.Memory.Remove(ctx, path)
}

func (c Counted) Exec(context.Context, ...string) ([]byte, error) {
	return nil, errors.New("init runs no program that changes the machine")
}

// Input is that of an ordinary highly available cluster.
func Input() bootstrap.InitInput {
	c := &config.Init{}
	c.Cluster.Version = "v1.37.1"
	c.Cluster.EncryptionAlgorithm = "ECDSA-P256" // its keys are made fast
	c.Cluster.ControlPlaneEndpoint = config.HostPort{Host: "lb.example.com", Port: 6443}
	c.Cluster.Networking.PodSubnets = []netip.Prefix{netip.MustParsePrefix("10.244.0.0/16")}
	c.Tokens = []config.Token{{Value: KnownToken, TTL: config.DefaultTokenTTL}}
	c.CertificateKey = KnownKey
	return bootstrap.InitInput{Config: c, UploadCerts: true}
}

// Log is what a run told.
type Log struct {
	Titles []string
	Events []workflow.Event
}

// Ends are how the phases ended, by their paths.
func (l *Log) Ends() map[string]workflow.Kind {
	ends := map[string]workflow.Kind{}
	for _, e := range l.Events {
		switch e.Kind {
		case workflow.Finished, workflow.Unchanged, workflow.Skipped, workflow.Failed:
			if !e.Group {
				ends[e.Phase] = e.Kind
			}
		}
	}
	return ends
}

// Init runs Init in the world; watch, if not nil, sees every event.
func (w *World) Init(ctx context.Context, in bootstrap.InitInput, watch func(workflow.Event)) (*bootstrap.InitResult, *Log, error) {
	l := &Log{}
	r, err := bootstrap.Init(ctx, &app.App{Ports: w.Ports()}, in, func(s string) { l.Titles = append(l.Titles, s) }, func(e workflow.Event) {
		l.Events = append(l.Events, e)
		if watch != nil {
			watch(e)
		}
	})
	return r, l, err
}

// Snapshot is the content of the machine and the cluster: files with their
// modes, objects with their versions.
func (w *World) Snapshot() map[string]string {
	found := map[string]string{}
	var walk func(string)
	walk = func(p string) {
		info, err := w.Host.Stat(w.T.Context(), p)
		if err != nil {
			w.T.Fatal(err)
		}
		if !info.Mode.IsDir() {
			data, err := w.Host.ReadFile(w.T.Context(), p)
			if err != nil {
				w.T.Fatal(err)
			}
			found[p] = fmt.Sprintf("%s %s", info.Mode, data)
			return
		}
		found[p] = info.Mode.String()
		for _, name := range info.Names {
			walk(path.Join(p, name))
		}
	}
	walk("/")
	for name, version := range w.Objects() {
		found[name] = version
	}
	return found
}

// Names are those of what the world has.
func (w *World) Names() []string {
	var list []string
	for name := range w.Snapshot() {
		// The owner of the uploaded certificates has a random name.
		if !strings.HasPrefix(name, "Secret kube-system/bootstrap-token-") || strings.Contains(name, "abcdef") {
			list = append(list, name)
		}
	}
	return list
}

func Silent(workflow.Event) {}

// Without removes an object from the cluster.
func (w *World) Without(obj kube.Object) {
	w.T.Helper()
	if err := w.API.Delete(w.T.Context(), obj); err != nil {
		w.T.Fatal(err)
	}
}

// Gone removes a file.
func (w *World) Gone(path string) {
	w.T.Helper()
	if err := w.Host.Remove(w.T.Context(), path); err != nil {
		w.T.Fatal(err)
	}
}

func (w *World) Read(path string) []byte {
	w.T.Helper()
	data, err := w.Host.ReadFile(w.T.Context(), path)
	if err != nil {
		w.T.Fatal(err)
	}
	return data
}

func (w *World) Must(in bootstrap.InitInput) {
	w.T.Helper()
	if _, _, err := w.Init(w.T.Context(), in, nil); err != nil {
		w.T.Fatal(app.Explain(err))
	}
}

// Warns says whether a warning has the text.
func (l *Log) Warns(text string) bool {
	for _, e := range l.Events {
		if e.Kind == workflow.Warning && strings.Contains(e.Reason, text) {
			return true
		}
	}
	return false
}

// Cluster calls f with a world in which init has run.
func Cluster(t *testing.T, f func(*testing.T, *World)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t)
		if _, _, err := w.Init(t.Context(), Input(), nil); err != nil {
			t.Fatal(app.Explain(err))
		}
		f(t, w)
	})
}

func Access() app.Access { return app.Access{Kubeconfigs: []string{"/etc/kubernetes/admin.conf"}} }
