package apptest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/discovery"
	"github.com/hactl/hactl/phases/machine/preflight"
)

const EtcdManifest = "/etc/kubernetes/manifests/etcd.yaml"

// JoinWorld is a machine that joins the cluster that init made on cp-1: the
// cluster is shared, the machine is another. Its changes are those of its
// own process, of the machine and of the cluster.
type JoinWorld struct {
	*World
	First *World // cp-1
	Etcd  *etcdtest.Memory
	addr  string // of this machine

	Running atomic.Bool // the kubelet
	Serving atomic.Bool // this machine's API server

	// Lost is why discovery finds nothing, nil if it does.
	Lost error
	// Found changes what discovery finds.
	Found func(*discovery.Found)
	// Unreachable are the ports of peers that do not answer (":2380").
	Unreachable string

	syncing sync.Mutex // the kubelet does one thing after the other, and ends it before it stops

	mu   sync.Mutex
	Done map[string]bool // the changes by name, such as "write /a"
	// Edited says that a manifest which cannot be read is no fault of hactl.
	Edited atomic.Bool
}

// NewJoinWorld must be called in a bubble of testing/synctest.
func NewJoinWorld(t *testing.T) *JoinWorld { return NewJoinWorldOf(t, Input()) }

// NewJoinWorldOf makes a world whose cluster init made of the input.
func NewJoinWorldOf(t *testing.T, in bootstrap.InitInput) *JoinWorld {
	first := NewWorld(t)
	if len(in.Config.Cluster.APIServer.ExtraVolumes) > 0 { // of mounts
		first.File("/etc/audit/policy.yaml", "content", 0o600)
		first.File("/etc/oidc/ca.crt", "content", 0o600)
	}
	first.Must(in)
	return NewJoinWorldBeside(first)
}

// NewJoinWorldBeside is a world whose cluster is that of its first machine.
func NewJoinWorldBeside(first *World) *JoinWorld {
	w := NewMachineOf(first, "cp-2", "10.0.0.12")
	w.Etcd = etcdtest.NewMemory("cp-1", "https://10.0.0.11:2380")
	w.shareEtcd()
	for _, name := range []string{"etcd", "kube-apiserver"} {
		w.mirror(first.Host, "cp-1", name)
	}
	return w
}

// NewMachineOf is a machine that knows nothing of the cluster yet.
func NewMachineOf(first *World, name, addr string) *JoinWorld {
	w := &JoinWorld{World: NewWorld(first.T), First: first, addr: addr, Done: map[string]bool{}}
	w.Start, w.NodeName, w.API = first.Start, name, first.API
	w.Up.Store(true)
	w.Balancer = func(context.Context) (net.Conn, error) { return first.Serve(), nil }
	w.HandleKubelet()
	for _, d := range []defaults.Default{defaults.Renewal, defaults.Snapshots} {
		w.Host.HandleService(d.Timer, func(a host.ServiceAction) error { return w.changed(string(a) + " " + d.Timer) })
	}
	first.API.Intercept(func(v kube.Verb, obj runtime.Object) error {
		if v == kubetest.Get || v == kubetest.List {
			return nil
		}
		checkObject(first.T, v, obj)
		return w.changed(string(v) + " " + nameOf(obj))
	})
	return w
}

// HandleKubelet gives the machine its kubelet.
func (w *JoinWorld) HandleKubelet() {
	w.Host.HandleService(config.KubeletUnit, func(a host.ServiceAction) error {
		if err := w.changed(string(a) + " " + config.KubeletUnit); err != nil {
			return err
		}
		switch a {
		case host.StopService:
			w.syncing.Lock()
			defer w.syncing.Unlock()
			w.Running.Store(false)
		case host.StartService, host.RestartService:
			w.Running.Store(true)
			w.later()
		}
		return nil
	})
}

// shareEtcd makes the changes of etcd's members those of this machine.
func (w *JoinWorld) shareEtcd() {
	changes := map[etcdtest.Method]string{
		etcdtest.MethodAddLearner: "add learner etcd member https://" + w.addr + ":2380",
		etcdtest.MethodPromote:    "promote etcd member " + w.NodeName,
		etcdtest.MethodRemove:     "remove etcd member " + w.NodeName,
	}
	w.Etcd.Intercept(func(m etcdtest.Method) error {
		if name, ok := changes[m]; ok {
			return w.changed(name)
		}
		return nil
	})
}

// changed notes and counts a change.
func (w *JoinWorld) changed(name string) error {
	if err := w.Change(); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.Done[name] = true
	return nil
}

// nameOf is the kind and name of an object.
func nameOf(obj runtime.Object) string {
	o, ok := obj.(kube.Object)
	if !ok {
		return fmt.Sprintf("%T", obj)
	}
	kind := strings.TrimPrefix(fmt.Sprintf("%T", obj), "*v1.")
	return strings.Replace(kind+" "+o.GetNamespace()+"/"+o.GetName(), " /", " ", 1)
}

func (w *JoinWorld) Ports() app.Ports {
	p := w.World.Ports()
	p.Host = joinHost{Counted{w.Host, w.World}, w}
	p.Hostname = func() (string, error) { return w.NodeName, nil }
	p.Address = func() (netip.Addr, error) { return netip.MustParseAddr(w.addr), nil }
	p.Addresses = func() ([]netip.Prefix, error) { return []netip.Prefix{netip.MustParsePrefix(w.addr + "/24")}, nil }
	p.Healthy = w.healthy
	p.Discovery = w.discovery
	p.Dial = func(func(context.Context) (*rest.Config, error)) kube.API { return w.API }
	p.DialAPI = func(_ host.Files, server string, _ []string) kube.API {
		if strings.Contains(server, w.addr) {
			return ownServer{w.API, w}
		}
		return w.API
	}
	p.DialEtcd = func(context.Context, host.Files, string, []string) (etcd.Cluster, func() error, error) {
		return w.Etcd, func() error { return nil }, nil
	}
	checks := p.Checks
	p.Checks = func(t *preflight.Task) {
		checks(t)
		t.Interfaces = p.Addresses
		t.Dial = func(_ context.Context, _ netip.Addr, address string) error {
			if w.Unreachable != "" && strings.HasSuffix(address, w.Unreachable) {
				return errors.New("i/o timeout")
			}
			return nil
		}
	}
	return p
}

// discovery finds the cluster of cp-1. The server that answers belongs to the first of its CAs.
func (w *JoinWorld) discovery(_ context.Context, t *discovery.Task) (*discovery.Found, error) {
	if w.Lost != nil {
		return nil, w.Lost
	}
	f := &discovery.Found{
		Server: "https://lb.example.com:6443", Endpoint: "https://lb.example.com:6443",
		CA: w.Read(w.First.Host, "/etc/kubernetes/pki/ca.crt"), Token: KnownToken,
	}
	if w.Found != nil {
		w.Found(f)
	}
	if d := t.Discovery.Token; d != nil && len(d.CACertHashes) > 0 {
		if cas, err := certs.ParseCerts(f.CA); err != nil || !slices.Contains(d.CACertHashes, certs.Pin(cas[0])) {
			return nil, faults.CodeUnsafe.Fault("the server does not belong to the cluster", err, "check where the endpoint leads")
		}
	}
	f.Kubeconfig = KubeconfigOf(f.Server, f.CA, &api.AuthInfo{Token: KnownToken})
	return f, nil
}

func KubeconfigOf(server string, ca []byte, user *api.AuthInfo) *api.Config {
	c := api.NewConfig()
	c.Clusters["c"] = &api.Cluster{Server: server, CertificateAuthorityData: ca}
	c.AuthInfos["u"] = user
	c.Contexts["x"] = &api.Context{Cluster: "c", AuthInfo: "u"}
	c.CurrentContext = "x"
	return c
}

func (w *JoinWorld) Read(files host.Files, name string) []byte {
	w.T.Helper()
	// The kubelet may still read when the test is over.
	data, err := files.ReadFile(context.WithoutCancel(w.T.Context()), name)
	if err != nil {
		w.T.Fatal(err)
	}
	return data
}

// healthy reports the state of the kubelet and of this node's control plane.
func (w *JoinWorld) healthy(_ context.Context, url string) error {
	if strings.Contains(url, ":10248") && w.Running.Load() || w.Serving.Load() {
		return nil
	}
	return syscall.ECONNREFUSED
}

// Join runs Join in the world; watch, if not nil, sees every event.
func (w *JoinWorld) Join(ctx context.Context, in bootstrap.JoinInput, watch func(workflow.Event)) (*bootstrap.Joined, *Log, error) {
	l := &Log{}
	r, err := bootstrap.Join(ctx, &app.App{Ports: w.Ports()}, in, func(s string) { l.Titles = append(l.Titles, s) }, func(e workflow.Event) {
		l.Events = append(l.Events, e)
		if watch != nil {
			watch(e)
		}
	})
	return r, l, err
}

// MustJoin runs a join that must end well.
func (w *JoinWorld) MustJoin(in bootstrap.JoinInput) *Log {
	w.T.Helper()
	_, l, err := w.Join(w.T.Context(), in, nil)
	if err != nil {
		w.T.Fatal(app.Explain(err))
	}
	return l
}

// Worker is the input of an ordinary worker.
func Worker() bootstrap.JoinInput {
	return bootstrap.JoinInput{Config: &config.JoinNode{Discovery: config.Discovery{Token: &config.TokenDiscovery{
		Token: KnownToken, Endpoint: config.HostPort{Host: "lb.example.com", Port: 6443}, UnsafeSkipCAVerification: true,
	}}}}
}

// Plane is the input of a control plane that has the certificate key.
func Plane() bootstrap.JoinInput {
	in := Worker()
	in.Config.ControlPlane = &config.JoinControlPlane{CertificateKey: KnownKey}
	return in
}

// OnDisk is the input of a control plane that has the certificates.
func OnDisk() bootstrap.JoinInput {
	in := Plane()
	in.Config.ControlPlane.CertificateKey = ""
	return in
}

// Carry brings the shared certificates to the machine by hand.
func (w *JoinWorld) Carry(except ...string) {
	w.T.Helper()
	for _, name := range []string{"ca.crt", "ca.key", "front-proxy-ca.crt", "front-proxy-ca.key", "etcd/ca.crt", "etcd/ca.key", "sa.pub", "sa.key"} {
		if !strings.Contains(strings.Join(except, " "), name) {
			file := path.Join("/etc/kubernetes/pki", name)
			w.File(file, string(w.Read(w.First.Host, file)), 0o600)
		}
	}
}

// authority is the cluster's CA with its key.
func (w *JoinWorld) authority() *certs.Authority {
	list, err := certs.ParseCerts(w.Read(w.First.Host, "/etc/kubernetes/pki/ca.crt"))
	if err != nil {
		w.T.Fatal(err)
	}
	key, err := certs.ParseKey(w.Read(w.First.Host, "/etc/kubernetes/pki/ca.key"))
	if err != nil {
		w.T.Fatal(err)
	}
	return &certs.Authority{Cert: list[0], Key: key}
}

// later is a moment of the kubelet, a second from now.
func (w *JoinWorld) later() { time.AfterFunc(time.Second, w.kubelet) }

// Members tells the members of etcd: "cp-1 voter, cp-2 learner".
func (w *JoinWorld) Members() string {
	w.T.Helper()
	list, err := w.Etcd.Members(context.Background())
	if err != nil {
		w.T.Fatal(err)
	}
	var words []string
	for _, m := range list {
		role := " voter"
		if m.Learner {
			role = " learner"
		}
		words = append(words, m.Name+role)
	}
	return strings.Join(words, ", ")
}

// Everything is the snapshot with the members of etcd.
func (w *JoinWorld) Everything() map[string]string {
	s := w.Snapshot()
	s["members of etcd"] = w.Members()
	return s
}

// KubeconfigText is a kubeconfig as it is in a file.
func KubeconfigText(t *testing.T, c *api.Config) string {
	t.Helper()
	data, err := clientcmd.Write(*c)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// CarrySigned brings what others signed for the machine, whose cluster's CA
// keeps its key elsewhere.
func (w *JoinWorld) CarrySigned() {
	w.T.Helper()
	w.Carry()
	in := OnDisk()
	in.Only = []string{"control-plane-prepare"}
	w.MustJoin(in)
	for _, file := range []string{"/etc/kubernetes/pki/ca.key", KubeletConf, "/etc/kubernetes/manifests/kube-apiserver.yaml"} {
		if err := w.Host.Remove(w.T.Context(), file); err != nil {
			w.T.Fatal(err)
		}
	}
	w.Changes.Store(0)
}
