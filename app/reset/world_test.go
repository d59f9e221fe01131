package reset

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// resetWorld is a control-plane node that init made, in a cluster with etcd
// members on three.
type resetWorld struct {
	*apptest.World
	etcd   *etcdtest.Memory
	asked  []string
	answer bool
	// isolated makes every way to the cluster a mistake of the test.
	isolated bool
	// change may replace ports.
	change func(*app.Ports)
}

// newResetWorld must be called in a bubble of testing/synctest.
func newResetWorld(t *testing.T) *resetWorld {
	w := &resetWorld{World: apptest.NewWorld(t), etcd: etcdtest.NewMemory("cp-1", "https://10.0.0.11:2380"), answer: true}
	if _, _, err := w.Init(t.Context(), apptest.Input(), nil); err != nil {
		t.Fatal(app.Explain(err))
	}
	for i, name := range []string{"cp-2", "cp-3"} {
		w.etcd.Join(name, fmt.Sprintf("https://10.0.0.%d:2380", 12+i))
	}
	w.run()
	return w
}

// newWorkerWorld makes a worker of another tool.
func newWorkerWorld(t *testing.T) *resetWorld {
	w := &resetWorld{World: apptest.NewWorld(t), etcd: etcdtest.NewMemory("cp-1", "https://10.0.0.11:2380"), answer: true, isolated: true}
	w.File("/etc/kubernetes/kubelet.conf", "credentials", 0o600)
	w.File("/etc/kubernetes/pki/ca.crt", "certificate", 0o644)
	w.File("/var/lib/kubelet/config.yaml", "settings", 0o644)
	w.File("/var/lib/etcd/member/wal/0.wal", "another cluster's", 0o600)
	w.run()
	return w
}

// run is what the kubelet does: pods, their volumes, the data of etcd.
func (w *resetWorld) run() {
	if _, err := w.Host.ReadFile(w.T.Context(), "/etc/kubernetes/manifests/etcd.yaml"); err == nil {
		w.File("/var/lib/etcd/member/wal/0.wal", "log", 0o600)
	}
	for i, name := range []string{"etcd", "kube-apiserver", "kube-proxy"} {
		w.Runtime.SetSandbox(cri.Sandbox{ID: fmt.Sprint("s", i), Namespace: "kube-system", Pod: name + "-cp-1", Ready: true})
	}
	w.Host.SetMount("/var/lib/kubelet/pods/1/volumes/token")
	w.Host.SetService(config.KubeletUnit, host.ServiceStatus{Active: true, Enabled: true, Detail: "active/running"})
}

func (w *resetWorld) reset(ctx context.Context, in Input) (*Result, *apptest.Log, error) {
	p := w.Ports()
	p.Host = resetHost{apptest.Counted{Memory: w.Host, W: w.World}}
	dialAPI := p.DialAPI
	p.DialAPI = func(files host.Files, server string, list []string) kube.API {
		w.mayDial("the API")
		return dialAPI(files, server, list)
	}
	p.DialEtcd = func(context.Context, host.Files, string, []string) (etcd.Cluster, func() error, error) {
		w.mayDial("etcd")
		return w.etcd, func() error { return nil }, nil
	}
	if w.change != nil {
		w.change(&p)
	}
	if in.Ask == nil {
		in.Ask = func(_ context.Context, text string) (bool, error) {
			w.asked = append(w.asked, text)
			return w.answer, nil
		}
	}
	l := &apptest.Log{}
	r, err := Reset(ctx, &app.App{Ports: p}, in, func(s string) { l.Titles = append(l.Titles, s) }, func(e workflow.Event) { l.Events = append(l.Events, e) })
	return r, l, err
}

func (w *resetWorld) mayDial(what string) {
	if w.isolated {
		w.T.Errorf("the reset asks %s", what)
	}
}

// resetHost counts what only a reset does.
type resetHost struct{ apptest.Counted }

func (h resetHost) RemoveAll(ctx context.Context, paths ...string) error {
	for _, p := range paths {
		if err := h.W.Change(); err != nil {
			return err
		}
		if err := h.Memory.RemoveAll(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// Exec runs only the programs that drain an API server.
func (h resetHost) Exec(ctx context.Context, argv ...string) ([]byte, error) {
	if argv[0] != "iptables" && argv[0] != "kill" {
		return h.Counted.Exec(ctx, argv...)
	}
	return h.Memory.Exec(ctx, argv...)
}

func (h resetHost) Rename(ctx context.Context, from, to string) error {
	if err := h.W.Change(); err != nil {
		return err
	}
	return h.Memory.Rename(ctx, from, to)
}

func (h resetHost) Unmount(ctx context.Context, p string, flags ...host.UnmountFlag) error {
	if err := h.W.Change(); err != nil {
		return err
	}
	return h.Memory.Unmount(ctx, p, flags...)
}

func (w *resetWorld) members() []string {
	w.T.Helper()
	w.etcd.Intercept(nil)
	list, err := w.etcd.Members(w.T.Context())
	if err != nil {
		w.T.Fatal(err)
	}
	var names []string
	for _, m := range list {
		names = append(names, m.Name)
	}
	return names
}

// traces are what is left on the machine of a node.
func (w *resetWorld) traces() []string {
	var list []string
	for name := range w.Snapshot() {
		if strings.HasPrefix(name, "/etc/kubernetes/") && !strings.HasPrefix(name, nodefiles.IdentityDir) || strings.HasPrefix(name, "/var/lib/") {
			list = append(list, name)
		}
	}
	slices.Sort(list)
	return list
}
