package app_test

import (
	"bytes"
	"context"
	"io/fs"
	"net"
	"net/url"
	"path"
	"reflect"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
	"github.com/hactl/hactl/phases/machine/preflight"
)

// serve gives the world its services and its ports.
func (w *pairWorld) serve() {
	w.Runtime.OnSandbox(func(cri.SandboxAction, cri.Sandbox) error { return nil })
	w.serveUnits()
	w.servePrograms()
	w.API.HandleRaw("/api/v1/pods", func() ([]byte, error) { return []byte(`{"items":[]}`), nil })
	p := &w.app.Ports
	p.Host, p.Healthy, p.DialTCP, p.Programs = watchedHost{p.Host, w}, w.healthy, w.dialTCP, []string{path.Clean(programDir)}
	p.Listen = func(string) error { return nil }
	p.Reach = func(context.Context, string) error { return nil }
	p.Interfaces = func() ([]loadbalancer.Interface, error) {
		networks, err := p.Addresses()
		return []loadbalancer.Interface{{Name: "eth0", Networks: networks}}, err
	}
	dial, checks := p.DialAPI, p.Checks
	p.DialAPI = func(files host.Files, server string, kubeconfigs []string) kube.API {
		return gatedAPI{dial(files, server, kubeconfigs), w, etcd.HostOf(server) != w.address}
	}
	p.Checks = func(t *preflight.Task) {
		checks(t)
		t.Interfaces = p.Addresses
	}
	w.serveEtcd()
}

func (w *pairWorld) serveEtcd() {
	p, hangUp := &w.app.Ports, func() error { return nil }
	p.DataDirs = dataDirs{w}
	p.DialEtcd = func(context.Context, host.Files, string, []string) (etcd.Cluster, func() error, error) {
		return connection{w.members.Load(), w, &atomic.Bool{}}, hangUp, nil
	}
	p.DialExternalEtcd = func(context.Context, host.Files, *config.ExternalEtcd) (etcd.Cluster, func() error, error) {
		return connection{w.members.Load(), w, &atomic.Bool{}}, hangUp, nil
	}
	p.DialStore = func(_ context.Context, _ host.Files, x *config.ExternalEtcd) (etcd.Store, func() error, error) {
		store := &etcdtest.MemoryStore{}
		for _, url := range append([]string{etcd.ClientURL(w.address), etcd.ClientURL("127.0.0.1")}, x.Endpoints...) {
			store.Answer(url, etcd.Probed{ClusterID: etcdtest.MemoryClusterID, Version: nextEtcd, HasLeader: true})
		}
		if !w.mayFound.Load() {
			store.Put("/registry/configmaps/kube-system/kubeadm-config", nil)
			store.Put("/registry/configmaps/kube-system/kube-root-ca.crt", w.file(pki+"ca.crt"))
		}
		return store, hangUp, nil
	}
	p.DialSource = func(context.Context, host.Files, etcd.Credentials, []string) (snapshot.Source, func() error, error) {
		return ownSource{trimmedSource{w.Store(firstEtcd)}}, hangUp, nil
	}
	p.EtcdPresence = func(ctx context.Context, _ host.Files, _, _ string) ([]etcd.Member, []etcd.Member, error) {
		return w.presence(ctx)
	}
	p.UpdateEtcdMember = func(_ context.Context, _ host.Files, _ string, _ []string, m etcd.Member) error {
		r := w.roll()
		r.peer = m.PeerURLs[0]
		w.setRoll(r)
		return nil
	}
}

// connection keeps answering after setRoll has replaced the simulated etcd.
type connection struct {
	*etcdtest.Memory
	w      *pairWorld
	probed *atomic.Bool
}

func (c connection) Health(ctx context.Context) (etcd.Report, error) {
	r, err := c.w.members.Load().Health(ctx)
	if c.probed.Swap(true) || !c.w.hasSlowMember.Load() {
		return r, err
	}
	time.Sleep(2 * time.Second) // the limit of a probe
	for i, m := range r.Members {
		if m.Name == slowOne {
			r.Members[i] = etcd.MemberHealth{Member: m.Member, Err: etcd.ErrUnreachable}
		}
	}
	return r, err
}

// ownSource gives a stored database the ID of the world's etcd.
type ownSource struct{ snapshot.Source }

func (s ownSource) Health(ctx context.Context) (etcd.Report, error) {
	r, err := s.Source.Health(ctx)
	r.ClusterID = etcdtest.MemoryClusterID
	return r, err
}

// dialTCP connects only to an API server or a load balancer that runs.
func (w *pairWorld) dialTCP(ctx context.Context, network, address string) (net.Conn, error) {
	switch {
	case address == "127.0.0.1:8443" && w.isActive(haproxyUnit):
		conn, other := net.Pipe()
		return conn, other.Close()
	case strings.HasSuffix(address, ":6443") && !w.runs("kube-apiserver"):
		return nil, apptest.RefusedDial()
	}
	return w.c.dialTCP(ctx, network, address)
}

func (w *pairWorld) servesAPI() bool { return w.runs("kube-apiserver") && !w.othersLost.Load() }

// gatedAPI answers only while the API server runs.
type gatedAPI struct {
	kube.API
	w *pairWorld
	// viaEndpoint says that the client does not name the machine's own API server.
	viaEndpoint bool
}

func (g gatedAPI) through(call func() error) error {
	if !g.w.servesAPI() || g.viaEndpoint && g.w.endpointLost.Load() {
		return &url.Error{Op: "Get", URL: "https://" + g.w.address + ":6443", Err: syscall.ECONNREFUSED}
	}
	return call()
}

func (g gatedAPI) write(ctx context.Context, o kube.Object, call func(context.Context, kube.Object) error) error {
	name := reflect.TypeOf(o).Elem().Name() + " " + o.GetName()
	if _, listed := state.Find(state.Object, name); !listed {
		g.w.T.Errorf("hactl writes %s, which internal/state does not list", name)
	}
	return g.through(func() error { return call(ctx, o) })
}

func (g gatedAPI) Get(ctx context.Context, o kube.Object) error {
	return g.through(func() error { return g.API.Get(ctx, o) })
}

func (g gatedAPI) List(ctx context.Context, list runtime.Object, namespace, selector string) error {
	return g.through(func() error { return g.API.List(ctx, list, namespace, selector) })
}

func (g gatedAPI) Raw(ctx context.Context, path string) (data []byte, err error) {
	err = g.through(func() error { data, err = g.API.Raw(ctx, path); return err })
	return data, err
}

func (g gatedAPI) Put(ctx context.Context, o kube.Object) error { return g.write(ctx, o, g.API.Put) }
func (g gatedAPI) Create(ctx context.Context, o kube.Object) error {
	return g.write(ctx, o, g.API.Create)
}
func (g gatedAPI) Update(ctx context.Context, o kube.Object) error {
	return g.write(ctx, o, g.API.Update)
}

// watchedHost reports each change of a file.
type watchedHost struct {
	host.Host
	w *pairWorld
}

func (h watchedHost) WriteFile(ctx context.Context, file string, data []byte, perm fs.FileMode) error {
	defer h.w.afterWrite()
	return h.Host.WriteFile(ctx, file, data, perm)
}

func (h watchedHost) ReplaceFiles(ctx context.Context, files ...host.Content) error {
	for _, f := range files {
		if err := h.Host.ReplaceFiles(ctx, f); err != nil {
			return err
		}
		h.w.afterWrite()
	}
	return nil
}

func (h watchedHost) RemoveAll(ctx context.Context, files ...string) error {
	defer h.w.afterWrite()
	return h.Host.RemoveAll(ctx, files...)
}

func (h watchedHost) Exec(ctx context.Context, argv ...string) ([]byte, error) {
	return h.w.Host.Exec(ctx, argv...)
}

func (h watchedHost) Rename(ctx context.Context, from, to string) error {
	defer h.w.afterWrite()
	return h.Host.Rename(ctx, from, to)
}

func (h watchedHost) Remove(ctx context.Context, file string) error {
	defer h.w.afterWrite()
	return h.Host.Remove(ctx, file)
}

func (h watchedHost) Probe(ctx context.Context, argv ...string) ([]byte, error) {
	if strings.HasPrefix(argv[0], programDir) {
		program, err := h.ReadFile(ctx, argv[0])
		return bytes.TrimPrefix(program, []byte(script)), err
	}
	return h.Host.Probe(ctx, argv...)
}
