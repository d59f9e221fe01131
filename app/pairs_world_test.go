package app_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rogpeppe/go-internal/txtar"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/phases/port/cri"
	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/phases/port/kube/kubetest"
	"github.com/hactl/hactl/phases/preflight"
	"github.com/hactl/hactl/phases/shared/staticpods"
	"github.com/hactl/hactl/templates/staticpod"
)

// broken makes the program fail that finds it in one of its files.
const broken = "broken"

const (
	kubeletConfig   = "/var/lib/kubelet/config.yaml"
	kubeletDefaults = "/etc/default/kubelet"
	companyCA       = "/etc/ssl/certs/company.pem" // which the API server mounts
	ownPod          = "/etc/kubernetes/manifests/own.yaml"
	bootFile        = "/proc/sys/kernel/random/boot_id"
)

// moment is all that a pairWorld has at one time.
type moment struct {
	stored map[string]txtar.File
	// address is that of the machine, and peer the URL that etcd has for its member.
	address, peer, boot string
	stopped             bool // the kubelet
}

// pairWorld is a cluster of one control plane, whose programs fail with wrong files. It runs the real use cases.
type pairWorld struct {
	*releasedHost
	peer string
	// afterWrite is called after each change of a file by hactl.
	afterWrite func()

	syncing sync.Mutex
	// pods has the manifest that each static pod was made of.
	pods   map[string]string
	serial int
}

func firstMoment(t *testing.T) (m moment) {
	synctest.Test(t, func(t *testing.T) {
		m = moment{address: "10.0.0.11", peer: "https://10.0.0.11:2380", boot: "first"}
		w := newPairWorld(t, "", m)
		w.File(kubeletDefaults, "KUBELET_EXTRA_ARGS=\n", 0o644)
		w.File(companyCA, "first", 0o644)
		w.must("hactl init")
		w.must("hactl node remember")
		m = w.now()
	})
	return m
}

// newPairWorld starts all programs with the files of a moment, as after a power failure.
func newPairWorld(t *testing.T, datastore string, m moment) *pairWorld {
	setClock(0)
	c := &releasedCluster{t: t, api: kubetest.NewMemory(), datastore: datastore, stored: map[string]string{}}
	c.cp1 = c.newHost("cp-1", m.address)
	c.cp2, c.worker = c.cp1, c.cp1
	w := &pairWorld{releasedHost: c.cp1, pods: map[string]string{}, afterWrite: func() {}}
	w.setPeer(m.peer)
	c.serveAPI()
	w.serve()
	w.File(bootFile, m.boot+"\n", 0o444)
	w.File("/usr/local/bin/kubelet", "#!/bin/sh\n", 0o755)
	for _, key := range slices.Sorted(maps.Keys(m.stored)) {
		place, name, _ := strings.Cut(m.stored[key].Name, " ")
		if place == "datastore" {
			c.stored[name] = strings.TrimSpace(string(m.stored[key].Data))
		} else {
			restore(t, w.World, txtar.File{Name: name, Data: m.stored[key].Data})
		}
	}
	w.Host.SetService("containerd.service", host.ServiceStatus{Active: true, Enabled: true})
	w.Host.SetService(config.KubeletUnit, host.ServiceStatus{Enabled: true})
	if !m.stopped {
		_ = w.Host.Services().Start(t.Context(), config.KubeletUnit) // it may be broken
	}
	go func() {
		for ; t.Context().Err() == nil; time.Sleep(2 * time.Second) {
			w.syncPods()
		}
	}()
	t.Cleanup(func() { time.Sleep(time.Minute) })
	time.Sleep(11 * time.Second)
	return w
}

func (w *pairWorld) now() moment {
	kubelet, _ := w.Host.Services().Status(context.Background(), config.KubeletUnit)
	return moment{
		stored: dumpCluster(w.T, w.c.secretKeys(), w.World), address: w.address, peer: w.peer,
		boot: strings.TrimSpace(string(w.file(bootFile))), stopped: !kubelet.Active && !kubelet.Failed,
	}
}

func (w *pairWorld) setPeer(url string) { w.peer, w.c.members = url, etcdtest.NewMemory("cp-1", url) }

// serve gives the world its services and its ports.
func (w *pairWorld) serve() {
	w.Runtime.OnSandbox(func(cri.SandboxAction, cri.Sandbox) error { return nil })
	w.Host.HandleService(config.KubeletUnit, func(a host.ServiceAction) error {
		if a != host.StartService && a != host.RestartService {
			return nil
		}
		if settings := w.file(kubeletConfig); len(settings) == 0 || w.isBroken(kubeletConfig) || w.isBroken(kubeletDefaults) {
			w.Host.SetService(config.KubeletUnit, host.ServiceStatus{Enabled: true, Failed: true, Detail: "failed/failed"})
			return errors.New("the kubelet has exited")
		}
		w.load("kubelet")
		return nil
	})
	w.Host.Handle("/usr/local/bin/kubelet", func([]string) ([]byte, error) { return []byte("Kubernetes " + firstVersion), nil })
	w.Host.Handle("systemd-run", func([]string) ([]byte, error) { return nil, nil })
	w.API.HandleRaw("/api/v1/pods", func() ([]byte, error) { return []byte(`{"items":[]}`), nil })
	p := &w.app.Ports
	p.Host = watchedHost{p.Host, w}
	dial := p.DialAPI
	p.DialAPI = func(files host.Files, server string, kubeconfigs []string) kube.API {
		return gatedAPI{dial(files, server, kubeconfigs), w}
	}
	p.Healthy = w.healthy
	p.EtcdPresence = func(ctx context.Context, _ host.Files, _, _ string) ([]etcd.Member, []etcd.Member, error) {
		list, err := w.c.members.Members(ctx)
		return list, list, err
	}
	p.UpdateEtcdMember = func(_ context.Context, _ host.Files, _ string, _ []string, m etcd.Member) error {
		w.setPeer(m.PeerURLs[0])
		return nil
	}
	checks := p.Checks
	p.Checks = func(t *preflight.Task) {
		checks(t)
		t.Interfaces = p.Addresses
	}
}

func (w *pairWorld) isBroken(file string) bool { return bytes.Contains(w.file(file), []byte(broken)) }

func (w *pairWorld) runs(name string) bool {
	list, _ := w.Runtime.Containers(context.Background(), cri.Filter{Name: name})
	return slices.ContainsFunc(list, func(c cri.Container) bool { return c.State == cri.Running })
}

func (w *pairWorld) kubeletRuns() bool {
	kubelet, _ := w.Host.Services().Status(context.Background(), config.KubeletUnit)
	return kubelet.Active
}

func (w *pairWorld) healthy(_ context.Context, address string) error {
	u, _ := url.Parse(address)
	name := map[string]string{"2381": "etcd", "6443": "kube-apiserver", "10257": "kube-controller-manager", "10259": "kube-scheduler"}[u.Port()]
	if name == "" && w.kubeletRuns() || name != "" && w.runs(name) {
		return nil
	}
	return syscall.ECONNREFUSED
}

// syncPods is one round of the kubelet.
func (w *pairWorld) syncPods() {
	w.syncing.Lock()
	defer w.syncing.Unlock()
	if !w.kubeletRuns() {
		return
	}
	ctx := context.Background()
	if w.file(kubeletClient) == nil && w.file(pki+"ca.key") != nil {
		w.File(kubeletClient, kubeletCredential(w.T, w.World), 0o600)
	}
	sandboxes, _ := w.Runtime.Sandboxes(ctx)
	for _, name := range append(staticpods.Components(), "own") {
		text := string(w.file(staticpod.Path(config.ManifestsDir, name)))
		old := slices.IndexFunc(sandboxes, func(s cri.Sandbox) bool { return s.Pod == name+"-cp-1" })
		if old >= 0 && w.pods[name] == text && (w.runs(name) || w.crashes(name, text)) {
			continue
		}
		if old >= 0 {
			_ = staticpods.Remove(ctx, w.Runtime, sandboxes[old].ID)
		}
		w.startPod(name, text)
	}
	w.report()
}

func (w *pairWorld) crashes(name, manifest string) bool {
	switch {
	case strings.Contains(manifest, broken):
		return true
	case name == "etcd":
		return !strings.Contains(manifest, "--listen-peer-urls=https://"+w.address+":")
	case name == "kube-apiserver":
		_, err := tls.X509KeyPair(w.file(pki+"apiserver.crt"), w.file(pki+"apiserver.key"))
		return err != nil || w.isBroken(companyCA) || !w.runs("etcd")
	}
	return false
}

func (w *pairWorld) startPod(name, manifest string) {
	pod := &corev1.Pod{}
	if w.pods[name] = manifest; yaml.Unmarshal([]byte(manifest), pod) != nil || pod.Name == "" {
		return
	}
	w.load(name)
	w.serial++
	id := fmt.Sprint(name, w.serial)
	pod.Name, pod.Spec.NodeName = name+"-cp-1", "cp-1"
	c := cri.Container{ID: id, Namespace: pod.Namespace, Pod: pod.Name, PodUID: id, Name: name, State: cri.Running, CreatedAt: time.Now()}
	if w.crashes(name, manifest) {
		c.State, c.ExitCode, c.Attempt = cri.Exited, 1, 5
	} else if name == "etcd" && w.file(etcdDatabase) == nil {
		w.File("/var/lib/etcd/member/wal/0.wal", string(etcdtest.LogHead(w.memberID(), 0xcdf818194e3a8c32)), 0o600)
		w.File(etcdDatabase, databaseHeader(), 0o600)
	}
	w.Runtime.SetSandbox(cri.Sandbox{ID: id, Namespace: pod.Namespace, Pod: pod.Name, PodUID: id, Ready: true, CreatedAt: time.Now()})
	w.Runtime.SetContainer(c, "it has started")
	_ = w.API.Set(pod)
}

func (w *pairWorld) memberID() uint64 {
	list, _ := w.c.members.Members(context.Background())
	return list[0].ID
}

const etcdDatabase = "/var/lib/etcd/member/snap/db"

// databaseHeader returns a bbolt file of four small pages, of which only the first has content.
func databaseHeader() string {
	file := make([]byte, 4*128)
	meta := file[16:]
	binary.NativeEndian.PutUint32(meta[8:], 128)
	sum := fnv.New64a()
	sum.Write(meta[:56])
	binary.NativeEndian.PutUint64(meta[56:], sum.Sum64())
	return string(file)
}

// report is what the kubelet tells an API server that runs.
func (w *pairWorld) report() {
	if !w.runs("kube-apiserver") {
		return
	}
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1"}}
	_ = w.API.Get(context.Background(), n) // it may have to register
	boot := strings.TrimSpace(string(w.file(bootFile)))
	if n.Status.NodeInfo.BootID != boot || n.Status.Addresses[0].Address != w.address {
		n.UID, n.Status.NodeInfo = "uid-of-cp-1", corev1.NodeSystemInfo{BootID: boot, KubeletVersion: firstVersion}
		n.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: w.address}}
		n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
		_ = w.API.Set(n)
	}
	if w.address != "10.0.0.11" { // only a move waits for it
		lease := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: corev1.NamespaceNodeLease, Name: "cp-1"}}
		lease.Spec.RenewTime = new(metav1.NowMicro())
		_ = w.API.Set(lease)
	}
}

// boot ends all processes, and starts the kubelet.
func (w *pairWorld) boot() {
	w.syncing.Lock()
	sandboxes, _ := w.Runtime.Sandboxes(w.T.Context())
	for _, s := range sandboxes {
		_ = staticpods.Remove(w.T.Context(), w.Runtime, s.ID)
	}
	w.File(bootFile, strings.TrimSpace(string(w.file(bootFile)))+"+\n", 0o444)
	_ = w.Host.Services().Restart(w.T.Context(), config.KubeletUnit) // it may be broken
	w.syncing.Unlock()
	time.Sleep(10 * time.Second)
}

// gatedAPI answers only while the API server runs.
type gatedAPI struct {
	kube.API
	w *pairWorld
}

func (g gatedAPI) through(call func() error) error {
	if !g.w.runs("kube-apiserver") {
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
