package app_test

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/txtar"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/templates/staticpod"
)

const (
	pki = config.DefaultCertsDir + "/"
	// clusterFile has the whole cluster. The files of its later states have what differs from it.
	clusterFile = "cluster.txtar"
	// The cluster has firstVersion until its upgrade.
	firstVersion, nextVersion = "v1.37.0", "v1.37.1"
)

// recordedAt is when the clock of each simulation begins, so that nothing stored ever expires.
var recordedAt = time.Date(2026, 11, 21, 4, 0, 0, 0, time.UTC)

// releasedCluster has two control planes and a worker in memory. Their servers read keys and CAs
// when real ones do, and the use cases reach them only through app.Ports.
type releasedCluster struct {
	t                *testing.T
	api              *kubetest.Memory
	members          *etcdtest.Memory
	cp1, cp2, worker *releasedHost
	datastore        string // the URL of a real etcd

	mu sync.Mutex
	// stored has the name of the key of each Secret, by NAMESPACE/NAME.
	stored map[string]string
}

type releasedHost struct {
	*apptest.World
	c       *releasedCluster
	app     *app.App
	address string

	mu sync.Mutex
	// loaded has the files as they were when a process started, by process and path.
	loaded map[string]map[string][]byte
}

// setClock moves a bubble's clock, which TLS clients use, to a time after that of apptest.World began.
func setClock(after time.Duration) { time.Sleep(time.Until(recordedAt.Add(after))) }

// loadCluster returns a running cluster with the state of a dump.
func loadCluster(t *testing.T, datastore string, state map[string]txtar.File) *releasedCluster {
	c := &releasedCluster{t: t, api: kubetest.NewMemory(), datastore: datastore, stored: map[string]string{}}
	c.members = etcdtest.NewMemory("cp-1", "https://10.0.0.11:2380")
	c.members.Join("cp-2", "https://10.0.0.12:2380")
	c.cp1, c.cp2, c.worker = c.newHost("cp-1", "10.0.0.11"), c.newHost("cp-2", "10.0.0.12"), c.newHost("worker-1", "10.0.0.21")
	c.serveAPI()
	for _, key := range slices.Sorted(maps.Keys(state)) {
		place, name, _ := strings.Cut(state[key].Name, " ")
		switch f := (txtar.File{Name: name, Data: state[key].Data}); place {
		case "datastore":
			c.stored[name] = strings.TrimSpace(string(f.Data))
		case "api":
			restore(t, c.cp1.World, f)
		default:
			restore(t, c.host(place).World, f)
		}
	}
	for _, h := range c.hosts() {
		succeed(t, h.Host.Services().Restart(t.Context(), config.KubeletUnit))
	}
	time.Sleep(time.Minute)
	return c
}

func (c *releasedCluster) hosts() []*releasedHost { return []*releasedHost{c.cp1, c.cp2, c.worker} }

// host returns the host with a name or an address, nil if there is none.
func (c *releasedCluster) host(name string) *releasedHost {
	for _, h := range c.hosts() {
		if h.NodeName == name || h.address == name {
			return h
		}
	}
	return nil
}

func (c *releasedCluster) newHost(name, address string) *releasedHost {
	h := &releasedHost{World: apptest.NewWorld(c.t), c: c, address: address, loaded: map[string]map[string][]byte{}}
	h.NodeName, h.API, h.Start = name, c.api, recordedAt
	h.Up.Store(true)
	h.app = &app.App{Ports: h.ports()}
	h.Host.Handle("kubelet", func([]string) ([]byte, error) { return []byte("Kubernetes " + firstVersion), nil })
	h.Host.HandleService(config.KubeletUnit, func(a host.ServiceAction) error {
		if a == host.StartService || a == host.RestartService {
			h.load("kubelet")
			h.Host.SetService(config.KubeletUnit, host.ServiceStatus{Enabled: true, Active: true, Started: time.Now()})
			time.AfterFunc(time.Second, h.startPods)
		}
		return nil
	})
	h.Runtime.OnSandbox(func(cri.SandboxAction, cri.Sandbox) error {
		time.AfterFunc(time.Second, h.startPods)
		return nil
	})
	return h
}

func (h *releasedHost) ports() app.Ports {
	p, c, hangUp := h.Ports(), h.c, func() error { return nil }
	p.Hostname = func() (string, error) { return h.NodeName, nil }
	p.Address = func() (netip.Addr, error) { return netip.ParseAddr(h.address) }
	p.Addresses = func() ([]netip.Prefix, error) { return []netip.Prefix{netip.MustParsePrefix(h.address + "/24")}, nil }
	p.DialTCP, p.DialDatastore = c.dialTCP, c.dialDatastore
	p.DialAPI = func(_ host.Files, server string, _ []string) kube.API {
		if via := c.host(etcd.HostOf(server)); via != nil {
			return apiServer{c.api, via}
		}
		return apiServer{c.api, c.cp1}
	}
	p.AskServer = func(context.Context, string, netip.Addr, []byte) (health.Answer, error) {
		return health.Answer{Status: 200, Date: time.Now()}, nil
	}
	p.DialEtcd = func(context.Context, host.Files, string, []string) (etcd.Cluster, func() error, error) {
		return c.members, hangUp, nil
	}
	p.DialExternalEtcd = func(context.Context, host.Files, *config.ExternalEtcd) (etcd.Cluster, func() error, error) {
		return c.members, hangUp, nil
	}
	p.DialSource = func(context.Context, host.Files, etcd.Credentials, []string) (snapshot.Source, func() error, error) {
		return trimmedSource{h.Store("3.7.0")}, hangUp, nil
	}
	return p
}

// file returns nil if the file does not exist.
func (h *releasedHost) file(name string) []byte {
	data, _ := h.Host.ReadFile(context.Background(), name)
	return data
}

func (h *releasedHost) load(process string) {
	files := map[string][]byte{}
	for _, name := range []string{pki + "ca.crt", pki + "etcd/ca.crt", pki + "sa.pub", pki + "sa.key", keyFile, serverManifest} {
		files[name] = h.file(name)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.loaded[process] = files
}

// seenBy returns a file as it was when a process started.
func (h *releasedHost) seenBy(process, name string) []byte {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.loaded[process][name]
}

// startPods starts the static pods that do not run, and publishes their mirror pods.
func (h *releasedHost) startPods() {
	ctx := context.Background()
	for _, name := range staticpods.Components() {
		pod, err := staticpod.Read(ctx, h.Host, config.ManifestsDir, name)
		if running, _ := h.Runtime.Containers(ctx, cri.Filter{Name: name}); err != nil || len(running) > 0 {
			continue
		}
		h.load(name)
		id := fmt.Sprint(name, time.Now().UnixNano())
		pod.Name, pod.Spec.NodeName = name+"-"+h.NodeName, h.NodeName
		h.Runtime.SetSandbox(cri.Sandbox{ID: id, Namespace: pod.Namespace, Pod: pod.Name, PodUID: id, Ready: true})
		h.Runtime.SetContainer(cri.Container{
			ID: id, Namespace: pod.Namespace, Pod: pod.Name, PodUID: id, Name: name, State: cri.Running, CreatedAt: time.Now(),
		})
		objects := []kube.Object{pod}
		if name == "kube-controller-manager" {
			objects = append(objects, &corev1.ConfigMap{
				ObjectMeta: metav1.ObjectMeta{Namespace: pod.Namespace, Name: "kube-root-ca.crt", UID: "root-ca"},
				Data:       map[string]string{"ca.crt": string(h.file(pki + "ca.crt"))},
			})
		}
		if err := h.API.Set(objects...); err != nil {
			h.T.Error(err)
		}
	}
}

// dumpCluster returns files, objects and the keys of stored Secrets. Each name begins with the
// host, "api" or "datastore". The map's keys lack the files' modes and sizes.
func dumpCluster(t *testing.T, stored map[string]string, hosts ...*apptest.World) map[string]txtar.File {
	var files []txtar.File
	add := func(place string, list ...txtar.File) {
		for _, f := range list {
			files = append(files, txtar.File{Name: place + " " + f.Name, Data: f.Data})
		}
	}
	for _, w := range hosts {
		add(w.NodeName, dumpFiles(t, w)...)
	}
	add("api", dumpObjects(t, hosts[0])...)
	for name, key := range stored {
		add("datastore", txtar.File{Name: name, Data: []byte(key)})
	}
	return byName(txtar.Parse(txtar.Format(&txtar.Archive{Files: files})).Files)
}

func (c *releasedCluster) dump() map[string]txtar.File {
	return dumpCluster(c.t, c.secretKeys(), c.cp1.World, c.cp2.World, c.worker.World)
}

func byName(files []txtar.File) map[string]txtar.File {
	state := map[string]txtar.File{}
	for _, f := range files {
		words := strings.Fields(f.Name)
		if words[1][0] == '/' {
			words = words[:2]
		}
		state[strings.Join(words, " ")] = f
	}
	return state
}

// writeState stores how a state differs from base. The archive's comment lists what is gone.
func (r release) writeState(t *testing.T, name string, base, state map[string]txtar.File) {
	a := &txtar.Archive{}
	for _, key := range slices.Sorted(maps.Keys(base)) {
		if _, kept := state[key]; !kept {
			a.Comment = append(a.Comment, key+"\n"...)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(state)) {
		if f := state[key]; f.Name != base[key].Name || !slices.Equal(f.Data, base[key].Data) {
			a.Files = append(a.Files, f)
		}
	}
	r.write(t, name, txtar.Format(a))
}

func (r release) readState(t *testing.T, name string) map[string]txtar.File {
	state, changes := byName(txtar.Parse(r.read(t, clusterFile)).Files), txtar.Parse(r.read(t, name))
	for gone := range strings.Lines(string(changes.Comment)) {
		delete(state, strings.TrimSpace(gone))
	}
	maps.Copy(state, byName(changes.Files))
	return state
}
