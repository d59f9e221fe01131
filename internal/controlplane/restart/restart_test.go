package restart_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/controlplane/restart"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/cri/critest"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/templates/staticpod"
)

// node is cp-1 of a cluster of three control planes. A second after one of its pods
// was removed, its kubelet starts another, which works a second later.
type node struct {
	t       *testing.T
	host    *hosttest.Memory
	runtime *critest.Memory
	api     *kubetest.Memory
	etcd    *etcdtest.Memory

	mu     sync.Mutex
	events []string
	works  map[string]time.Time // since when components answer
	dead   []string             // API servers that do not answer, by URL
	busy   bool                 // API servers take 4 s for a List or a Raw
}

func url(n int) string { return fmt.Sprintf("https://10.0.0.%d:6443", n) }

func newNode(t *testing.T) *node {
	n := &node{
		t: t, host: hosttest.NewMemory(), runtime: critest.NewMemory(), api: kubetest.NewMemory(),
		etcd: etcdtest.NewMemory("cp-1", "https://10.0.0.1:2380"), works: map[string]time.Time{},
	}
	n.etcd.Join("cp-2", "https://10.0.0.2:2380")
	n.etcd.Join("cp-3", "https://10.0.0.3:2380")
	n.host.SetService(config.KubeletUnit, host.ServiceStatus{Exists: true, Active: true})
	for i := range 3 {
		name := fmt.Sprintf("cp-%d", i+1)
		n.put(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{config.ControlPlaneRole: ""}}})
		n.put(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{
			Namespace: "kube-system", Name: "kube-apiserver-" + name, Labels: map[string]string{"component": "kube-apiserver", "tier": "control-plane"},
			Annotations: map[string]string{"kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint": strings.TrimPrefix(url(i+1), "https://")},
		}, Spec: corev1.PodSpec{NodeName: name}})
	}
	for _, c := range staticpods.Components() {
		n.check(staticPod(c, "v1").Write(t.Context(), n.host, config.ManifestsDir))
		n.start(c, 0)
	}
	n.runtime.OnSandbox(n.removed)
	return n
}

// staticPod is the manifest of a component. One of version "broken" does not start.
func staticPod(name, version string) staticpod.Pod {
	return staticpod.Pod{
		Name: name, Image: name + ":" + version, CPU: "100m", StartupLimit: time.Minute,
		ProbePort: 1, ProbeScheme: corev1.URISchemeHTTPS, LivePath: "/" + name, StartupPath: "/" + name,
		Command: []string{
			name, "--advertise-address=10.0.0.1", "--secure-port=6443",
			"--initial-advertise-peer-urls=https://10.0.0.1:2380", "--advertise-client-urls=https://10.0.0.1:2379",
		},
	}
}

func (n *node) check(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) put(obj kube.Object) { n.check(n.api.Set(obj)) }

// lease makes holder the leader of a component.
func (n *node) lease(component, holder string) *coordinationv1.Lease {
	l := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: component}}
	l.Spec.HolderIdentity = &holder
	n.put(l)
	return l
}

func (n *node) note(format string, args ...any) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.events = append(n.events, fmt.Sprintf(format, args...))
}

// start runs a component as its manifest says.
func (n *node) start(name string, attempt int) {
	pod, err := staticpod.Read(context.Background(), n.host, config.ManifestsDir, name)
	n.check(err)
	id, uid := fmt.Sprintf("%s-%d-%d", name, time.Now().UnixNano(), attempt), pod.Spec.Containers[0].Image
	c := cri.Container{ID: id, Namespace: "kube-system", Pod: name + "-cp-1", PodUID: uid, Name: name, State: cri.Running, Attempt: attempt, CreatedAt: time.Now()}
	if strings.HasSuffix(pod.Spec.Containers[0].Image, ":broken") {
		c.State, c.ExitCode = cri.Exited, 1
		if attempt < 5 {
			time.AfterFunc(time.Second, func() {
				if list, _ := n.runtime.Containers(context.Background(), cri.Filter{Name: name}); len(list) > 0 && list[0].ID == id {
					n.start(name, attempt+1) // unless its pod was removed
				}
			})
		}
	}
	n.runtime.SetSandbox(cri.Sandbox{ID: "pod-" + name, Namespace: "kube-system", Pod: name + "-cp-1", PodUID: uid, Ready: true})
	n.runtime.SetContainer(c, "unknown flag: --new")
	n.mu.Lock()
	defer n.mu.Unlock()
	n.works[name] = time.Now().Add(time.Second)
	if c.State == cri.Exited {
		delete(n.works, name)
	}
}

// removed notes which component ends, and who has the turn then.
func (n *node) removed(a cri.SandboxAction, s cri.Sandbox) error {
	if a != cri.Remove {
		return nil
	}
	name := strings.TrimSuffix(s.Pod, "-cp-1")
	turn := ""
	l := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: "kube-system", Name: "hactl-etcd-join"}}
	if n.api.Get(context.Background(), l) == nil && l.Spec.HolderIdentity != nil {
		turn = " in the turn of " + *l.Spec.HolderIdentity
	}
	n.note("%s ends%s", name, turn)
	n.mu.Lock()
	delete(n.works, name)
	n.mu.Unlock()
	time.AfterFunc(time.Second, func() { n.startAgain(name) })
	return nil
}

// startAgain starts a component whose pod was removed, when the kubelet runs.
func (n *node) startAgain(name string) {
	s, err := n.host.Services().Status(context.Background(), config.KubeletUnit)
	n.check(err)
	if s.Active {
		n.start(name, 0)
		return
	}
	time.AfterFunc(time.Second, func() { n.startAgain(name) })
}

// exit ends the container of a component. Its kubelet starts it again.
func (n *node) exit(name string, code int) {
	list, err := n.runtime.Containers(context.Background(), cri.Filter{Name: name})
	n.check(err)
	c := list[0]
	c.State, c.ExitCode = cri.Exited, code
	n.runtime.SetContainer(c, "shutting down")
	n.start(name, c.Attempt+1)
}

func (n *node) answers(name string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if since, runs := n.works[name]; runs && !time.Now().Before(since) {
		return nil
	}
	return syscall.ECONNREFUSED
}

// server is the API through one server. That of cp-1 needs its pod, and etcd.
type server struct {
	kube.API
	n   *node
	url string
}

func (s server) up() error {
	s.n.mu.Lock()
	dead := slices.Contains(s.n.dead, s.url)
	s.n.mu.Unlock()
	if dead {
		return syscall.ECONNREFUSED
	}
	if s.url == url(1) {
		return errors.Join(s.n.answers("kube-apiserver"), s.n.answers("etcd"))
	}
	return nil
}

// inTime is up, but slow while the servers are busy.
func (s server) inTime(ctx context.Context) error {
	if s.n.busy {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(4 * time.Second):
		}
	}
	return s.up()
}

func (s server) Raw(ctx context.Context, path string) ([]byte, error) {
	if err := s.inTime(ctx); err != nil {
		return nil, err
	}
	return s.API.Raw(ctx, path)
}

func (s server) Get(ctx context.Context, obj kube.Object) error {
	return errors.Join(s.up(), s.API.Get(ctx, obj))
}

func (s server) Update(ctx context.Context, obj kube.Object) error {
	if err := s.up(); err != nil {
		return err
	}
	return s.API.Update(ctx, obj)
}

func (s server) List(ctx context.Context, list runtime.Object, namespace, selector string) error {
	return errors.Join(s.inTime(ctx), s.API.List(ctx, list, namespace, selector))
}

func (n *node) restarter() *restart.Restarter {
	r := &restart.Restarter{
		Node: staticpods.Node{Host: n.host, Runtime: n.runtime, Name: "cp-1"}, Hostname: "cp-1.lab",
		API: func(url string) kube.API { return server{n.api, n, url} },
		Etcd: func(context.Context, []string) (etcd.Cluster, func() error, error) {
			return n.etcd, func() error { return nil }, nil
		},
		Healthy:   func(_ context.Context, url string) error { return n.answers(url[strings.LastIndex(url, "/")+1:]) },
		AllowFlag: "--allow",
	}
	r.Timeouts.Default()
	return r
}

func codeOf(err error) faults.Code {
	var fault interface{ Code() faults.Code }
	if errors.As(err, &fault) {
		return fault.Code()
	}
	return 0
}

// TestRestart: what is restarted in which order, and what is refused.
func TestRestart(t *testing.T) {
	all := staticpods.Components()
	silent := []string{url(1), url(2), url(3), ""}
	cases := map[string]struct {
		reason     string
		components []string
		set        func(*node, *restart.Restarter)
		code       faults.Code
		says       string
		want       []string // events
	}{
		"All": {reason: "leaders first, then the API server, and etcd while that is down", components: all, want: []string{
			"kube-scheduler ends in the turn of cp-1", "kube-controller-manager ends in the turn of cp-1",
			"kube-apiserver ends in the turn of cp-1", "etcd: MoveLeader", "etcd ends in the turn of cp-1",
		}},
		"Server": {reason: "etcd goes on", components: []string{"kube-apiserver"}, want: []string{"kube-apiserver ends in the turn of cp-1"}},
		"Leader": {
			reason: "without its API server, the leader would exit, and nobody would follow it for 15 s", components: []string{"kube-apiserver"},
			set:  func(n *node, _ *restart.Restarter) { n.lease("kube-scheduler", "cp-1.lab_1") },
			want: []string{"kube-scheduler ends in the turn of cp-1", "kube-apiserver ends in the turn of cp-1"},
		},
		"DeadMember": {
			reason: "no further member may fail", components: all, set: func(n *node, _ *restart.Restarter) { n.check(n.etcd.Kill("cp-3")) },
			code: faults.CodeUnsafe, says: "2 of 3 voting members answer",
		},
		"Allowed": {
			reason: "the user accepts that", components: []string{"etcd"}, set: func(n *node, r *restart.Restarter) {
				n.check(n.etcd.Kill("cp-3"))
				r.AllowOutage = true
			}, want: []string{"kube-apiserver ends in the turn of cp-1", "etcd: MoveLeader", "etcd ends in the turn of cp-1"},
		},
		"OnlyServer": {
			reason: "clients would notice", components: []string{"kube-apiserver"}, set: func(n *node, _ *restart.Restarter) { n.dead = []string{url(2), url(3)} },
			code: faults.CodeUnsafe, says: "no other API server is ready",
		},
		"Busy": {
			reason: "slow servers are not dead, so the nodes take turns", components: []string{"kube-apiserver"},
			set:  func(n *node, _ *restart.Restarter) { n.busy = true },
			want: []string{"kube-apiserver ends in the turn of cp-1"},
		},
		"BusyOnlyServer": {
			reason: "clients would notice, however slow it is", components: []string{"kube-apiserver"},
			set: func(n *node, _ *restart.Restarter) {
				n.busy, n.dead = true, []string{url(2), url(3)}
			},
			code: faults.CodeUnsafe, says: "no other API server is ready",
		},
		"OnlyLeaders": {
			reason: "no client asks them", components: []string{"kube-scheduler"}, set: func(n *node, _ *restart.Restarter) { n.dead = []string{url(2), url(3)} },
			want: []string{"kube-scheduler ends"},
		},
		"AllDown": {reason: "there is nothing to lose", components: []string{"etcd"}, set: func(n *node, _ *restart.Restarter) {
			n.dead = silent
			n.check(n.etcd.Kill("cp-2"))
			n.check(n.etcd.Kill("cp-3"))
			time.AfterFunc(time.Minute, func() { n.mu.Lock(); n.dead = nil; n.mu.Unlock() }) // another node is restarted
		}, want: []string{"kube-apiserver ends", "etcd ends"}},
		"NoKubelet": {
			reason: "nothing would start them again", components: all,
			set: func(n *node, _ *restart.Restarter) {
				n.host.SetService(config.KubeletUnit, host.ServiceStatus{Exists: true, Detail: "failed/failed"})
			},
			code: faults.CodeFailed, says: "the kubelet does not run",
		},
		"Unknown": {reason: "a typing error", components: []string{"apiserver"}, says: "not a component"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				time.Sleep(2 * time.Second)
				n.etcd.Intercept(func(m etcdtest.Method) error {
					if m == etcdtest.MethodMoveLeader {
						n.note("etcd: %s", m)
					}
					return nil
				})
				r := n.restarter()
				if c.set != nil {
					c.set(n, r)
				}
				err := r.Restart(t.Context(), c.components...)
				if codeOf(err) != c.code || (err != nil) != (c.says != "") || err != nil && !strings.Contains(err.Error(), c.says) {
					t.Errorf("%s: %v", c.reason, err)
				}
				if diff := cmp.Diff(c.want, n.events); diff != "" {
					t.Errorf("%s: -want +got\n%s", c.reason, diff)
				}
				if err == nil {
					for _, name := range c.components {
						n.check(n.answers(name))
					}
				}
			})
		})
	}
}

// TestRestartKubelet: a kubelet that would end all static pods at once starts when there are
// none.
func TestRestartKubelet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		time.Sleep(2 * time.Second)
		n.host.HandleService(config.KubeletUnit, func(a host.ServiceAction) error { n.note("kubelet: %s", a); return nil })
		n.lease("kube-scheduler", "cp-1.lab_1")
		r := n.restarter()
		n.check(r.RestartKubelet(t.Context(), func(context.Context) error { n.note("drain"); return nil }))
		turn := " in the turn of cp-1"
		want := []string{
			"drain", "kubelet: stop", "kube-scheduler ends" + turn, "kube-controller-manager ends" + turn, "kube-apiserver ends" + turn, "etcd ends" + turn, "kubelet: start",
		}
		if diff := cmp.Diff(want, n.events); diff != "" {
			t.Errorf("-want +got\n%s", diff)
		}
		for _, name := range staticpods.Components() {
			n.check(n.answers(name))
		}
		n.check(n.etcd.Kill("cp-3"))
		n.events = nil
		if err := r.RestartKubelet(t.Context(), func(context.Context) error { n.note("drain"); return nil }); codeOf(err) != faults.CodeUnsafe || n.events != nil {
			t.Errorf("with a dead member: %v after %q", err, n.events)
		}
	})
}

// TestRestartKubeletLater: while the pods of the node move, other API servers can fail, and come back.
func TestRestartKubeletLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		time.Sleep(2 * time.Second)
		n.dead = []string{url(3)}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		n.check(n.restarter().RestartKubelet(ctx, func(context.Context) error {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.dead = []string{url(2)}
			return nil
		}))
	})
}

// filter is a packet filter with the chain HACTL-RESTART.
type filter struct {
	jumps int // rules of INPUT that lead to the chain
	chain bool
	rules []string
}

func (f *filter) run(argv []string) ([]byte, error) {
	args := argv[3:] // iptables --wait 1
	wrong := false
	switch strings.Join(args[:2], " ") {
	case "-N HACTL-RESTART":
		wrong, f.chain = f.chain, true
	case "-X HACTL-RESTART":
		wrong = !f.chain || f.jumps > 0 || len(f.rules) > 0
		f.chain = f.chain && wrong
	case "-F HACTL-RESTART":
		f.rules = nil
	case "-I INPUT":
		f.jumps++
	case "-D INPUT":
		wrong = f.jumps == 0
		f.jumps = max(0, f.jumps-1)
	case "-A HACTL-RESTART":
		f.rules = append(f.rules, strings.Join(args[11:], " ")) // without -A CHAIN ! -d LOOPBACK -p tcp -m time --datestop T
	case "-D HACTL-RESTART":
		f.rules = slices.Delete(f.rules, 1, 2)
	default:
		wrong = true
	}
	if wrong {
		return nil, fmt.Errorf("exit status 1: %q", args)
	}
	return nil, nil
}

// TestDrain: new clients go to another API server before this one ends, then packets
// on open connections are held back, and no rule stays.
func TestDrain(t *testing.T) {
	for name, f := range map[string]*filter{"New": {}, "LeftByAKilledRun": {jumps: 1, chain: true, rules: []string{"-j DROP"}}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				time.Sleep(2 * time.Second)
				n.host.Handle("iptables", f.run)
				var during []string
				listens := `LISTEN 0 4096 *:6443 *:* users:(("kube-apiserver",pid=42,fd=3))`
				n.host.Handle("ss", func([]string) ([]byte, error) { return []byte(listens), nil })
				n.host.Handle("kill", func(argv []string) ([]byte, error) {
					if !slices.Equal(argv, []string{"kill", "-TERM", "42"}) {
						t.Errorf("ran %q", argv)
					}
					during, listens = slices.Clone(f.rules), ""
					return nil, nil
				})
				n.check(n.restarter().Restart(t.Context(), "kube-apiserver"))
				if diff := cmp.Diff([]string{"--dport 6443 --syn -j REJECT --reject-with tcp-reset", "--dport 6443 --tcp-flags PSH PSH -j DROP"}, during); diff != "" {
					t.Errorf("rules while the API server ends: -want +got\n%s", diff)
				}
				if f.chain || f.jumps > 0 {
					t.Errorf("rules are left: %+v", *f)
				}
			})
		})
	}
}

// TestDrainEnded: an API server that fails again and again may end by itself just before.
func TestDrainEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		time.Sleep(2 * time.Second)
		n.host.Handle("iptables", (&filter{}).run)
		listens := `LISTEN 0 4096 *:6443 *:* users:(("kube-apiserver",pid=42,fd=3))`
		n.host.Handle("ss", func([]string) ([]byte, error) { return []byte(listens), nil })
		n.host.Handle("kill", func([]string) ([]byte, error) {
			listens = ""
			return nil, errors.New("No such process")
		})
		n.check(n.restarter().Restart(t.Context(), "kube-apiserver"))
	})
}

// TestHandOver: the Lease of a process that has ended does not keep others waiting,
// and that of another node stays.
func TestHandOver(t *testing.T) {
	for holder, want := range map[string]string{"cp-1.lab_0815": "", "cp-1.lab.example_1": "cp-1.lab.example_1", "cp-2_1": "cp-2_1"} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t)
			time.Sleep(2 * time.Second)
			l := n.lease("kube-scheduler", holder)
			n.check(n.restarter().Restart(t.Context(), "kube-scheduler"))
			n.check(n.api.Get(t.Context(), l))
			if *l.Spec.HolderIdentity != want {
				t.Errorf("held by %q, the Lease then names %q, want %q", holder, *l.Spec.HolderIdentity, want)
			}
		})
	}
}

// TestSwap: a new manifest stays if its pod works; otherwise the earlier one is back.
func TestSwap(t *testing.T) {
	const file, kept = config.ManifestsDir + "/kube-scheduler.yaml", config.ManifestsDir + "/.kube-scheduler.yaml.before"
	yaml := func(version string) string {
		data, err := staticPod("kube-scheduler", version).YAML()
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}
	cases := map[string]struct {
		reason    string
		to, after string // versions
		killed    bool   // an earlier run, after the rename
		says      string
		ends      int
	}{
		"Works":        {reason: "the new one", to: "v2", after: "v2", ends: 1},
		"Same":         {reason: "nothing to do", to: "v1", after: "v1"},
		"Broken":       {reason: "three exits are enough", to: "broken", after: "v1", says: "unknown flag", ends: 2},
		"Killed":       {reason: "the same call goes on", to: "v2", after: "v2", killed: true, ends: 1},
		"KilledBroken": {reason: "the earlier manifest is not forgotten", to: "broken", after: "v1", killed: true, says: "unknown flag", ends: 2},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				time.Sleep(2 * time.Second)
				if c.killed {
					n.check(n.host.WriteFile(t.Context(), kept, []byte(yaml("v1")), 0o600))
					n.check(n.host.WriteFile(t.Context(), file, []byte(yaml(c.to)), 0o600))
				}
				began := time.Now()
				err := n.restarter().Swap(t.Context(), map[string][]byte{"kube-scheduler": []byte(yaml(c.to))})
				if (err != nil) != (c.says != "") || err != nil && !strings.Contains(err.Error(), c.says) {
					t.Errorf("%s: %v", c.reason, err)
				}
				if took := time.Since(began); took > 15*time.Second {
					t.Errorf("%s: it took %s", c.reason, took)
				}
				got, err := n.host.ReadFile(t.Context(), file)
				n.check(err)
				if diff := cmp.Diff(yaml(c.after), string(got)); diff != "" {
					t.Errorf("%s: -want +got\n%s", c.reason, diff)
				}
				if _, err := n.host.Stat(t.Context(), kept); err == nil {
					t.Errorf("%s: %s is left", c.reason, kept)
				}
				if len(n.events) != c.ends {
					t.Errorf("%s: %q, want %d", c.reason, n.events, c.ends)
				}
				n.check(n.answers("kube-scheduler"))
				time.Sleep(10 * time.Second) // for the kubelet
			})
		})
	}
}

// TestSwapBackAlone: when a new controller-manager does not work, and all other API servers have
// failed meanwhile, the new one of this node keeps running: clients have no other.
func TestSwapBackAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		time.Sleep(2 * time.Second)
		servers := 0
		n.runtime.OnSandbox(func(a cri.SandboxAction, s cri.Sandbox) error {
			switch {
			case a != cri.Remove:
			case strings.HasPrefix(s.Pod, "kube-apiserver"):
				servers++
			case servers > 0:
				n.mu.Lock()
				n.dead = []string{url(2), url(3), ""}
				n.mu.Unlock()
			}
			return n.removed(a, s)
		})
		manifests := map[string][]byte{}
		for name, version := range map[string]string{"kube-apiserver": "v2", "kube-controller-manager": "broken"} {
			data, err := staticPod(name, version).YAML()
			n.check(err)
			manifests[name] = data
		}
		if err := n.restarter().Swap(t.Context(), manifests); err == nil || !strings.Contains(err.Error(), "unknown flag") {
			t.Errorf("the new controller-manager is broken: %v", err)
		}
		for name, want := range map[string]string{"kube-apiserver": "v2", "kube-controller-manager": "v1"} {
			pod, err := staticpod.Read(t.Context(), n.host, config.ManifestsDir, name)
			n.check(err)
			if image := pod.Spec.Containers[0].Image; image != name+":"+want {
				t.Errorf("the manifest has %s, want %s", image, want)
			}
		}
		if servers != 1 || !restart.Interrupted(t.Context(), n.host, "kube-apiserver") {
			t.Errorf("the API server ended %d times", servers)
		}
		time.Sleep(10 * time.Second) // for the kubelet
	})
}

// TestSwapLater: a manifest that has worked since an interrupted run is the one to put back, and not
// that of the time before.
func TestSwapLater(t *testing.T) {
	const kept = config.ManifestsDir + "/.kube-apiserver.yaml.before"
	for next, want := range map[string]string{"broken": "v2", "v2": "v2"} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t)
			time.Sleep(2 * time.Second)
			before, err := n.host.ReadFile(t.Context(), config.ManifestsDir+"/kube-apiserver.yaml")
			n.check(err)
			n.check(n.host.WriteFile(t.Context(), kept, before, 0o600))
			n.check(staticPod("kube-apiserver", "v2").Write(t.Context(), n.host, config.ManifestsDir))
			r := n.restarter()
			n.check(r.Recreate(t.Context(), "kube-apiserver", 0))
			time.Sleep(30 * 24 * time.Hour)
			manifest, err := staticPod("kube-apiserver", next).YAML()
			n.check(err)
			if err := r.Swap(t.Context(), map[string][]byte{"kube-apiserver": manifest}); (err != nil) != (next == "broken") {
				t.Errorf("%s: %v", next, err)
			}
			pod, err := staticpod.Read(t.Context(), n.host, config.ManifestsDir, "kube-apiserver")
			n.check(err)
			if image := pod.Spec.Containers[0].Image; image != "kube-apiserver:"+want {
				t.Errorf("%s: the manifest has %s, want %s", next, image, want)
			}
			if restart.Interrupted(t.Context(), n.host, "kube-apiserver") {
				t.Errorf("%s: %s is left", next, kept)
			}
			time.Sleep(10 * time.Second) // for the kubelet
		})
	}
}

// TestRecover: after a run that was killed while a broken API server started, the earlier
// one is back. One that works stays.
func TestRecover(t *testing.T) {
	const file, kept = config.ManifestsDir + "/kube-apiserver.yaml", config.ManifestsDir + "/.kube-apiserver.yaml.before"
	for live, want := range map[string]string{"broken": "v1", "v2": "v2"} {
		t.Run(live, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				time.Sleep(2 * time.Second)
				r := n.restarter()
				if r.Stuck(t.Context()) {
					t.Error("nothing was interrupted")
				}
				before, err := n.host.ReadFile(t.Context(), file)
				n.check(err)
				n.check(n.host.WriteFile(t.Context(), kept, before, 0o600))
				n.check(staticPod("kube-apiserver", live).Write(t.Context(), n.host, config.ManifestsDir))
				n.check(r.Recreate(t.Context(), "kube-apiserver", 0))
				n.host.SetService(config.KubeletUnit, host.ServiceStatus{Exists: true})
				if !r.Stuck(t.Context()) {
					t.Error("the kubelet does not run")
				}
				n.check(r.Recover(t.Context()))
				pod, err := staticpod.Read(t.Context(), n.host, config.ManifestsDir, "kube-apiserver")
				n.check(err)
				if image := pod.Spec.Containers[0].Image; image != "kube-apiserver:"+want {
					t.Errorf("the manifest has %s, want %s", image, want)
				}
				n.check(n.answers("kube-apiserver"))
				if s, err := n.host.Services().Status(t.Context(), config.KubeletUnit); !s.Active || err != nil {
					t.Errorf("the kubelet does not run: %v", err)
				}
				time.Sleep(10 * time.Second) // for the kubelet
			})
		})
	}
}

// TestRecoverWithoutQuorum: after a power failure, the other members of etcd may start later. An
// etcd that only waits for them keeps its version: the earlier one may refuse its data, and the
// cluster would lose the member for good.
func TestRecoverWithoutQuorum(t *testing.T) {
	for to, want := range map[string]string{"3.7.0-0": "3.7.0-0", "3.6.5-0": "3.6.5-0"} { // another version, other flags
		synctest.Test(t, func(t *testing.T) {
			const file = config.ManifestsDir + "/etcd.yaml"
			n := newNode(t)
			n.check(staticPod("etcd", "3.6.5-0").Write(t.Context(), n.host, config.ManifestsDir))
			before, err := n.host.ReadFile(t.Context(), file)
			n.check(err)
			n.check(n.host.WriteFile(t.Context(), config.ManifestsDir+"/.etcd.yaml.before", before, 0o600))
			next := staticPod("etcd", to)
			next.LivePath, next.Command = "/livez", append(next.Command, "--new=1")
			n.check(next.Write(t.Context(), n.host, config.ManifestsDir))
			n.check(n.restarter().Recreate(t.Context(), "etcd", 0))
			time.Sleep(3 * time.Second)
			n.mu.Lock()
			n.works["livez"], n.works["etcd"] = time.Now(), time.Now().Add(10*time.Minute)
			n.mu.Unlock()
			_ = n.restarter().Recover(t.Context())
			pod, err := staticpod.Read(t.Context(), n.host, config.ManifestsDir, "etcd")
			n.check(err)
			_, flag := staticpod.Flag(pod, "new")
			if image := pod.Spec.Containers[0].Image; image != "etcd:"+want || flag != (to == "3.7.0-0") {
				t.Errorf("from %s, the manifest has %s, with the new flag: %t", to, image, flag)
			}
			time.Sleep(10 * time.Second) // for the kubelet
		})
	}
}

// TestRecoverLate: the manifest of before an interrupted run is not put back when the API server
// fails much later, neither at once nor by the next change.
func TestRecoverLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		time.Sleep(2 * time.Second)
		r := n.restarter()
		before, err := n.host.ReadFile(t.Context(), config.ManifestsDir+"/kube-apiserver.yaml")
		n.check(err)
		n.check(n.host.WriteFile(t.Context(), config.ManifestsDir+"/.kube-apiserver.yaml.before", before, 0o600))
		n.check(staticPod("kube-apiserver", "v2").Write(t.Context(), n.host, config.ManifestsDir))
		n.check(r.Recreate(t.Context(), "kube-apiserver", 0))
		time.Sleep(30 * 24 * time.Hour)
		image := func() string {
			pod, err := staticpod.Read(t.Context(), n.host, config.ManifestsDir, "kube-apiserver")
			n.check(err)
			return pod.Spec.Containers[0].Image
		}
		n.mu.Lock()
		n.dead = []string{url(1)}
		n.works["kube-apiserver"] = time.Now().Add(10 * time.Minute)
		n.mu.Unlock()
		n.check(r.Recover(t.Context()))
		if got := image(); got != "kube-apiserver:v2" {
			t.Errorf("the manifest has %s", got)
		}
		manifest, err := staticPod("kube-apiserver", "broken").YAML()
		n.check(err)
		if err := r.Swap(t.Context(), map[string][]byte{"kube-apiserver": manifest}); err == nil {
			t.Error("a broken API server works")
		}
		if got := image(); got != "kube-apiserver:v2" {
			t.Errorf("after a change that failed, the manifest has %s", got)
		}
		time.Sleep(10 * time.Second) // for the kubelet
	})
}

// TestOutdated: a component has to restart if it started before one of its files
// changed.
func TestOutdated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		pod := staticPod("kube-scheduler", "v1")
		pod.Command = append(pod.Command, "--kubeconfig=/etc/kubernetes/scheduler.conf")
		n.check(pod.Write(t.Context(), n.host, config.ManifestsDir))
		r := n.restarter()
		outdated := func(want ...string) {
			t.Helper()
			time.Sleep(2 * time.Second)
			got, err := r.Outdated(t.Context(), true)
			if diff := cmp.Diff(want, got); diff != "" || err != nil {
				t.Errorf("%v: -want +got\n%s", err, diff)
			}
		}
		outdated()
		n.check(n.host.WriteFile(t.Context(), "/etc/kubernetes/scheduler.conf", nil, 0o600))
		outdated("kube-scheduler")
		n.check(r.Restart(t.Context(), "kube-scheduler"))
		outdated()
	})
}

// TestSwapLasts: an API server that ends after it has worked, or does not become ready, is
// replaced by the earlier one.
func TestSwapLasts(t *testing.T) {
	cases := map[string]struct {
		reason string
		ends   time.Duration // after its start; 0 means that it stays
		checks string        // of /readyz
		says   string
		image  string
	}{
		"Stays":    {reason: "the new one works", image: "v2"},
		"Ends":     {reason: "its liveness probe fails", ends: 30 * time.Second, says: "worked, and then ended: it ended with code 137", image: "v1"},
		"NotReady": {reason: "more time would not help", checks: "[+]ping ok\n[-]etcd failed: reason withheld\n", says: "these of its checks fail: etcd", image: "v1"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				time.Sleep(2 * time.Second)
				r := n.restarter()
				n.api.HandleRaw("/readyz", func() ([]byte, error) {
					if pod, err := staticpod.Read(t.Context(), n.host, config.ManifestsDir, "kube-apiserver"); err != nil || c.checks == "" || pod.Spec.Containers[0].Image == "kube-apiserver:v1" {
						return []byte("ok"), err
					}
					return []byte(c.checks), apierrors.NewInternalError(errors.New("not ready"))
				})
				if c.ends > 0 {
					time.AfterFunc(c.ends, func() { n.exit("kube-apiserver", 137) })
				}
				manifest, err := staticPod("kube-apiserver", "v2").YAML()
				n.check(err)
				began := time.Now()
				err = r.Swap(t.Context(), map[string][]byte{"kube-apiserver": manifest})
				if (err != nil) != (c.says != "") || err != nil && !strings.Contains(fmt.Sprint(err, errors.Unwrap(err)), c.says) {
					t.Errorf("%s: %v", c.reason, err)
				}
				if took := time.Since(began); took > time.Minute {
					t.Errorf("%s: it took %s", c.reason, took)
				}
				pod, err := staticpod.Read(t.Context(), n.host, config.ManifestsDir, "kube-apiserver")
				n.check(err)
				if got := pod.Spec.Containers[0].Image; got != "kube-apiserver:"+c.image {
					t.Errorf("%s: the manifest has %s", c.reason, got)
				}
				n.check(n.answers("kube-apiserver"))
				time.Sleep(10 * time.Second) // for the kubelet
			})
		})
	}
}

func TestLeaseOfAnEqualHostNameStays(t *testing.T) {
	const holder, gauge = "cp-1.lab_0815", "# TYPE\nleader_election_master_status{name=\"kube-scheduler\"} "
	for metrics, want := range map[string]string{gauge + "1\n": "", gauge + "0\n": holder, "Forbidden": holder} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t)
			time.Sleep(2 * time.Second)
			l, r := n.lease("kube-scheduler", holder), n.restarter()
			r.Metrics = func(context.Context, string) ([]byte, error) { return []byte(metrics), nil }
			n.check(r.Restart(t.Context(), "kube-scheduler"))
			n.check(n.api.Get(t.Context(), l))
			if *l.Spec.HolderIdentity != want {
				t.Errorf("after %q, the Lease names %q, want %q", metrics, *l.Spec.HolderIdentity, want)
			}
		})
	}
}
