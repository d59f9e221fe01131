package app_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rogpeppe/go-internal/txtar"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/templates/staticpod"
)

// broken makes the program fail that finds it in one of its files.
const broken = "broken"

// breaksEndpoint in the manifest of ownPod lets that pod run, and takes the cluster's endpoint away.
const breaksEndpoint = broken + "-endpoint"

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
	// saved is what was stored when the snapshot was taken.
	saved map[string]txtar.File
	// programs has the content of each program, by its path.
	programs      map[string]string
	units         map[string]host.ServiceStatus
	roll          roll
	address, boot string
	mayFound      bool
}

// pairWorld is one machine of a cluster, whose programs fail with wrong files. It runs the real use cases.
type pairWorld struct {
	*releasedHost
	saved map[string]txtar.File
	// afterWrite is called after each change of a file by hactl.
	afterWrite func()

	members     atomic.Pointer[etcdtest.Memory]
	etcdVersion atomic.Pointer[string] // of an etcd that runs as a service
	othersLost  atomic.Bool
	// mayFound says that the user has asked for a new, empty cluster.
	mayFound atomic.Bool
	// See slowMember and quorumAtStake.
	hasSlowMember, hasDeadMember atomic.Bool
	// endpointLost says that ownPod runs with breaksEndpoint.
	endpointLost atomic.Bool
	// rest is a time for which the kubelet has nothing to do.
	rest atomic.Int64

	syncing sync.Mutex
	// pods has the manifest that each static pod was made of.
	pods   map[string]string
	serial int
}

// firstMoment returns a bare machine after create has run on it.
func firstMoment(t *testing.T, create func(*pairWorld)) (m moment) {
	synctest.Test(t, func(t *testing.T) {
		w := newPairWorld(t, "", moment{address: "10.0.0.11", roll: roll{peer: "https://10.0.0.11:2380"}, boot: "first"})
		create(w)
		w.must("hactl node remember")
		m = w.now()
		m.saved = m.stored
	})
	return m
}

// newPairWorld starts all programs with the files of a moment, as after a power failure.
func newPairWorld(t *testing.T, datastore string, m moment) *pairWorld {
	setClock(0)
	c := &releasedCluster{t: t, api: kubetest.NewMemory(), datastore: datastore, stored: map[string]string{}}
	c.cp1 = c.newHost("cp-1", m.address)
	c.cp2, c.worker = c.cp1, c.cp1
	w := &pairWorld{releasedHost: c.cp1, saved: m.saved, pods: map[string]string{}, afterWrite: func() {}}
	c.serveAPI()
	w.serve()
	w.File(bootFile, m.boot+"\n", 0o444)
	for name, content := range m.programs {
		w.File(name, content, 0o755)
	}
	for _, key := range slices.Sorted(maps.Keys(m.stored)) {
		place, name, _ := strings.Cut(m.stored[key].Name, " ")
		if place == "datastore" {
			c.stored[name] = strings.TrimSpace(string(m.stored[key].Data))
		} else {
			restore(t, w.World, txtar.File{Name: name, Data: m.stored[key].Data})
		}
	}
	w.setRoll(m.roll)
	w.mayFound.Store(m.mayFound)
	w.Host.SetService("containerd.service", host.ServiceStatus{Active: true, Enabled: true})
	for _, unit := range pairUnits {
		was := m.units[unit]
		if was.Exists {
			w.Host.SetService(unit, host.ServiceStatus{Enabled: was.Enabled})
		}
		if was.Active || was.Failed {
			_ = w.Host.Services().Start(t.Context(), unit) // it may be broken
		}
	}
	go func() {
		for ; t.Context().Err() == nil; time.Sleep(2 * time.Second) {
			w.syncPods()
			time.Sleep(time.Duration(w.rest.Swap(0)))
		}
	}()
	t.Cleanup(func() { time.Sleep(time.Minute) })
	time.Sleep(11 * time.Second)
	return w
}

// pass lets a long time go by, without the rounds of the kubelet.
func (w *pairWorld) pass(d time.Duration) {
	w.rest.Store(int64(d))
	time.Sleep(d + 10*time.Second)
}

func (w *pairWorld) now() moment {
	m := moment{
		stored: dumpCluster(w.T, w.c.secretKeys(), w.World), saved: w.saved, programs: map[string]string{}, units: map[string]host.ServiceStatus{},
		roll: w.roll(), address: w.address, boot: strings.TrimSpace(string(w.file(bootFile))), mayFound: w.mayFound.Load(),
	}
	for _, file := range w.Names() {
		if isProgram := strings.HasPrefix(file, programDir) || strings.HasPrefix(file, "/opt/cni/"); isProgram && w.file(file) != nil {
			m.programs[file] = string(w.file(file))
		}
	}
	for _, unit := range pairUnits {
		m.units[unit] = w.unit(unit)
	}
	return m
}

// restoreObjects gives the API the objects of the snapshot.
func (w *pairWorld) restoreObjects() {
	for _, f := range w.saved {
		if name, isObject := strings.CutPrefix(f.Name, "api "); isObject {
			restore(w.T, w.World, txtar.File{Name: name, Data: f.Data})
		}
	}
}

func (w *pairWorld) isBroken(file string) bool { return bytes.Contains(w.file(file), []byte(broken)) }

func (w *pairWorld) runs(name string) bool {
	list, _ := w.Runtime.Containers(context.Background(), cri.Filter{Name: name})
	return slices.ContainsFunc(list, func(c cri.Container) bool { return c.State == cri.Running })
}

func (w *pairWorld) kubeletRuns() bool { return w.isActive(config.KubeletUnit) }

func (w *pairWorld) healthy(_ context.Context, address string) error {
	u, _ := url.Parse(address)
	name := map[string]string{"2381": "etcd", "6443": "kube-apiserver", "10257": "kube-controller-manager", "10259": "kube-scheduler"}[u.Port()]
	if name == "etcd" && (w.isActive(etcdUnit) || w.isActive(kineUnit)) {
		return nil
	}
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
		return name != "own" || !strings.Contains(manifest, breaksEndpoint)
	case name == "etcd":
		return !w.etcdCanStart(manifest)
	case name == "kube-apiserver":
		_, err := tls.X509KeyPair(w.file(pki+"apiserver.crt"), w.file(pki+"apiserver.key"))
		hasDatastore := w.runs("etcd") || w.isActive(kineUnit) || strings.Contains(manifest, otherMembers["etcd-2"])
		return err != nil || w.isBroken(companyCA) || !hasDatastore
	}
	return false
}

func (w *pairWorld) startPod(name, manifest string) {
	if name == "own" {
		w.endpointLost.Store(strings.Contains(manifest, breaksEndpoint))
	}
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
	} else if name == "etcd" {
		w.startEtcd(manifest)
	}
	w.Runtime.SetSandbox(cri.Sandbox{ID: id, Namespace: pod.Namespace, Pod: pod.Name, PodUID: id, Ready: true, CreatedAt: time.Now()})
	w.Runtime.SetContainer(c, "it has started")
	_ = w.API.Set(pod)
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

// boot ends all processes, and starts the services.
func (w *pairWorld) boot() {
	w.syncing.Lock()
	sandboxes, _ := w.Runtime.Sandboxes(w.T.Context())
	for _, s := range sandboxes {
		_ = staticpods.Remove(w.T.Context(), w.Runtime, s.ID)
	}
	w.File(bootFile, strings.TrimSpace(string(w.file(bootFile)))+"+\n", 0o444)
	for _, unit := range pairUnits {
		if w.unit(unit).Enabled {
			_ = w.Host.Services().Restart(w.T.Context(), unit) // it may be broken
		}
	}
	w.syncing.Unlock()
	time.Sleep(10 * time.Second)
}
