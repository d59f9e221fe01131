package repair_test

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	bolt "go.etcd.io/bbolt"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd/api"

	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	appetcd "github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons/podnetwork"
)

const (
	pki        = apptest.PKIDir + "/"
	kubeletPEM = "/var/lib/kubelet/pki/kubelet-client-current.pem"
	etcdFile   = "/var/lib/etcd/member/snap/db"
	containerd = "containerd.service"
)

// machine is a node that has joined a simulated cluster.
type machine struct {
	*apptest.JoinWorld
	// written has the files that the join has made, with their modes and contents.
	written map[string]string
	// pristine has the certificates and keys of the first machine, as they were then.
	pristine map[string][]byte
	ports    func() app.Ports
	// file returns the configuration of its cluster.
	file func() bootstrap.InitInput
	// scope is that of diagnoses and repairs.
	scope nodeinfo.Scope
	// wrong says which manifests make their components crash.
	wrong atomic.Pointer[func(component, text string) bool]
}

// record notes what a command writes.
func (m *machine) record(command func() error) {
	before := m.Snapshot()
	if err := command(); err != nil {
		m.T.Fatal(app.Explain(err))
	}
	time.Sleep(time.Minute)
	m.written, m.pristine = map[string]string{}, map[string][]byte{}
	for name, content := range m.Snapshot() {
		if _, old := before[name]; !old && strings.HasPrefix(name, "/") && strings.HasPrefix(content, "-") {
			m.written[name] = content
		}
	}
	for name, content := range m.First.Snapshot() {
		if strings.HasPrefix(name, pki) && strings.HasPrefix(content, "-") {
			m.pristine[name] = m.First.Read(name)
		}
	}
}

// joined must be called in a bubble of testing/synctest, like the other constructors.
func joined(t *testing.T, in bootstrap.JoinInput) *machine {
	first := apptest.NewWorld(t)
	first.Must(apptest.Input())
	m := &machine{JoinWorld: apptest.NewJoinWorldBeside(first), file: apptest.Input}
	m.ports = m.Ports
	return m.join(in)
}

// balancing returns a hardened control plane that runs the load balancer.
func balancing(t *testing.T) *machine {
	file := func() bootstrap.InitInput {
		in := apptest.BalancedInput()
		in.Config.Cluster.Profile = config.ProfileHardened
		return in
	}
	first := apptest.NewBalanced(apptest.NewWorld(t), "10.0.0.11")
	addServices(first.World)
	first.MustInit(file())
	time.Sleep(time.Minute) // the simulated kubelet registers anew after each restart
	founder := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1", Labels: map[string]string{config.ControlPlaneRole: ""}}}
	if err := first.API.Set(founder); err != nil {
		t.Fatal(err)
	}
	m := &machine{JoinWorld: apptest.NewJoinWorldBeside(first.World), file: file}
	programs := apptest.NewBalanced(m.World, "10.0.0.12")
	m.ports = func() app.Ports { return programs.With(m.Ports()) }
	addServices(m.World)
	return m.join(apptest.Plane())
}

// addServices lets the units of hactl exist before their files do.
func addServices(w *apptest.World) {
	w.File("/usr/local/bin/hactl", "#!/bin/sh\n", 0o755)
	for _, unit := range []string{"hactl-node-approver.service", "hactl-certs.timer", "hactl-update.path"} {
		w.Host.SetService(unit, host.ServiceStatus{})
	}
}

// etcdHost returns the founder of an external etcd.
func etcdHost(t *testing.T) *machine {
	h := apptest.NewEtcdWorld(t).Host("etcd-1", "10.0.0.31")
	h.Up.Store(false)
	m := &machine{JoinWorld: &apptest.JoinWorld{World: h.World, First: h.World}, ports: h.Ports, file: apptest.Input}
	m.File("/usr/bin/etcd", "#!/bin/sh\n", 0o755)
	m.record(func() error {
		in := appetcd.HostInput{Ignore: []string{"AdvertiseAddress"}}
		_, err := appetcd.Init(t.Context(), &app.App{Ports: h.Ports()}, in, func(string) {}, apptest.Silent)
		return err
	})
	m.File("/var/lib/etcd/member/wal/0.wal", string(etcdtest.LogHead(1, 0xcdf818194e3a8c32)), 0o600)
	m.File(etcdFile, emptyDatabase(t), 0o600)
	m.File("/etc/systemd/system/multi-user.target.wants/hactl-etcd.service", "a link", 0o644)
	return m
}

func (m *machine) join(in bootstrap.JoinInput) *machine {
	t := m.T
	m.record(func() error {
		_, err := bootstrap.Join(t.Context(), &app.App{Ports: m.ports()}, in, func(string) {}, apptest.Silent)
		return err
	})
	for file := range m.written { // as systemctl enable does
		if status, _ := m.Host.Services().Status(t.Context(), path.Base(file)); status.Enabled {
			m.File("/etc/systemd/system/multi-user.target.wants/"+path.Base(file), "a link", 0o644)
		}
	}
	m.addFlannel()
	m.File("/usr/local/bin/kubelet", "#!/bin/sh\n", 0o755)
	if in.Config.ControlPlane != nil {
		m.File(etcdFile, emptyDatabase(t), 0o600)
	}
	m.Host.SetService(containerd, host.ServiceStatus{Active: true, Enabled: true})
	m.Host.Handle("sysctl", func(argv []string) ([]byte, error) {
		key, value, _ := strings.Cut(argv[len(argv)-1], "=")
		m.File("/proc/sys/"+strings.ReplaceAll(key, ".", "/"), value+"\n", 0o644)
		return nil, nil
	})
	go m.runStaticPods(t.Context())
	time.Sleep(2 * time.Second)
	return m
}

// addFlannel runs its phase without the wait for pods, which nothing here would start.
func (m *machine) addFlannel() {
	c := apptest.Input().Config
	c.Default()
	c.DryRun = true
	task := &podnetwork.Task{Host: m.Host, API: m.API, Config: c, Wanted: true}
	if err := workflow.Run(m.T.Context(), []workflow.Phase[podnetwork.Task]{podnetwork.Phase()}, task, workflow.Options{}); err != nil {
		m.T.Fatal(err)
	}
}

func emptyDatabase(t *testing.T) string {
	file := filepath.Join(t.TempDir(), "db")
	db, err := bolt.Open(file, 0o600, &bolt.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

var wrongFlag = regexp.MustCompile(`--wrong\S*`)

// runStaticPods gives each manifest a running container, as a kubelet does.
func (m *machine) runStaticPods(ctx context.Context) {
	started := map[string]string{} // the manifest of each pod
	for serial := 0; ; serial++ {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
		}
		pods, _ := m.Runtime.Sandboxes(ctx)
		for _, name := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
			pod := name + "-" + m.NodeName
			text, old := m.text(manifestOf(name)), slices.IndexFunc(pods, func(p cri.Sandbox) bool { return p.Pod == pod })
			if old >= 0 && started[name] == text || !m.Running.Load() {
				continue
			}
			if !strings.Contains(text, "volumes:") && m.wrong.Load() == nil || yaml.Unmarshal([]byte(text), &corev1.Pod{}) != nil {
				continue
			}
			if old >= 0 {
				_ = staticpods.Remove(ctx, m.Runtime, pods[old].ID)
			}
			id := fmt.Sprint(name, serial)
			c := cri.Container{ID: id, Namespace: "kube-system", Pod: pod, PodUID: id, Name: name, State: cri.Running, CreatedAt: m.Now()}
			wrong := m.wrong.Load()
			if wrong != nil && (*wrong)(name, text) {
				c.State, c.ExitCode, c.Attempt = cri.Exited, 1, 1
			}
			started[name] = text
			m.Runtime.SetSandbox(cri.Sandbox{ID: id, Namespace: "kube-system", Pod: pod, PodUID: id, Ready: true, CreatedAt: time.Now()})
			m.Runtime.SetContainer(c, wrongFlag.FindAllString(text, 1)...) // a program names only its first mistake
			if name == "etcd" && !m.Has(etcdFile) {
				m.File(etcdFile, emptyDatabase(m.T), 0o600)
			}
		}
	}
}

// withPrograms is a machine that can run programs.
type withPrograms struct {
	host.Host
	m *machine
}

func (h withPrograms) Exec(ctx context.Context, argv ...string) ([]byte, error) {
	return h.m.Host.Exec(ctx, argv...)
}

type noNetwork struct{}

func (noNetwork) RoundTrip(*http.Request) (*http.Response, error) {
	return nil, errors.New("no network")
}

func (m *machine) app() *app.App {
	ports := m.ports()
	ports.Host, ports.Downloads = withPrograms{ports.Host, m}, noNetwork{}
	return &app.App{Ports: ports}
}

func (m *machine) diagnose() []nodeinfo.Damage {
	m.T.Helper()
	list := repair.DiagnoseHost(m.T.Context(), m.app())
	if m.scope == nodeinfo.ScopeHost {
		return list
	}
	objects, _ := repair.DiagnoseObjects(m.T.Context(), m.app()) // the damage of the host may prevent it
	return append(list, objects...)
}

func (m *machine) input() repair.Input {
	in := repair.Input{Scope: m.scope, Config: m.file().Config, Confirm: func(context.Context, *repair.Result) error { return nil }}
	in.Mirror = "/mirror" // on the simulated machine, so that no download leaves the test
	return in
}

// repair does what hactl cluster repair does for one host: it brings what the host asks for, and
// lets it repair itself.
func (m *machine) repair() *repair.Result {
	m.T.Helper()
	found := repair.DiagnoseHost(m.T.Context(), m.app())
	for _, d := range found {
		if d.Has(nodeinfo.Copy) {
			m.File(nodeinfo.IncomingDir+d.Thing, string(m.pristine[d.Thing]), 0o600)
		}
		if d.Has(nodeinfo.Lend) {
			cert, key := m.issue("system:node:"+m.NodeName, m.Now())
			user := &api.AuthInfo{ClientCertificateData: cert, ClientKeyData: key}
			m.File(apptest.BootstrapConf, apptest.KubeconfigText(m.T, apptest.KubeconfigOf("https://lb.example.com:6443", m.First.Read(pki+"ca.crt"), user)), 0o600)
		}
	}
	r, err := repair.Repair(m.T.Context(), m.app(), m.input(), apptest.Silent)
	if err != nil {
		m.T.Fatal(app.Explain(err))
	}
	return r
}

func (m *machine) authority(base string) *certs.Authority {
	list, err := certs.ParseCerts(m.pristine[pki+base+".crt"])
	if err != nil {
		m.T.Fatal(err)
	}
	key, err := certs.ParseKey(m.pristine[pki+base+".key"])
	if err != nil {
		m.T.Fatal(err)
	}
	return &certs.Authority{Cert: list[0], Key: key}
}

// issue returns a client certificate of the cluster with its key.
func (m *machine) issue(name string, at time.Time) (cert, key []byte) {
	signer, err := certs.NewKey(certs.ECDSAP256)
	if err != nil {
		m.T.Fatal(err)
	}
	pair, err := m.authority("ca").Issue(certs.Leaf{CommonName: name, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}, signer, at)
	if err != nil {
		m.T.Fatal(err)
	}
	if key, err = certs.EncodeKey(signer); err != nil {
		m.T.Fatal(err)
	}
	return certs.EncodeCert(pair.Cert), key
}

func (m *machine) text(file string) string {
	data, _ := m.Host.ReadFile(m.T.Context(), file)
	return string(data)
}

// kept returns the contents that repairs have saved of a file.
func (m *machine) kept(file string) (contents []string) {
	for name := range m.Snapshot() {
		if strings.Contains(name, "before-repair") && strings.HasPrefix(path.Base(name), path.Base(file)) {
			contents = append(contents, m.text(name))
		}
	}
	return contents
}

func (m *machine) at(address string) *app.App {
	a := m.app()
	a.Addresses = func() ([]netip.Prefix, error) { return []netip.Prefix{netip.MustParsePrefix(address + "/24")}, nil }
	return a
}

func whats(list []nodeinfo.Damage) string {
	var lines []string
	for _, d := range list {
		lines = append(lines, strings.Join(slices.Concat([]string{d.What()}, d.Evidence, d.Tried), "; "))
	}
	return strings.Join(lines, "\n")
}
