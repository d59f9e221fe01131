package bootstrap_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/claim"
)

// refused runs init, which must be refused with the exit code and by all of
// the words, and change nothing. It returns the words of the refusal.
func refused(w *apptest.World, in bootstrap.InitInput, code faults.Code, words ...string) string {
	w.T.Helper()
	before := w.Snapshot()
	_, _, err := w.Init(w.T.Context(), in, nil)
	if err == nil {
		w.T.Error("init is not refused")
		return ""
	}
	x := app.Explain(err)
	if x.Code != code {
		w.T.Errorf("exit code %d, want %d: %s", x.Code, code, x)
	}
	if len(x.Fix) == 0 {
		w.T.Errorf("no way out: %s", x)
	}
	for _, word := range words {
		if !strings.Contains(x.String(), word) {
			w.T.Errorf("the refusal does not say %q:\n%s", word, x)
		}
	}
	if diff := cmp.Diff(before, w.Snapshot()); diff != "" {
		w.T.Errorf("refused, and something is changed: -before +after\n%s", diff)
	}
	return x.String()
}

// stopAfter runs init until a phase has ended.
func stopAfter(w *apptest.World, in bootstrap.InitInput, phase string) {
	w.T.Helper()
	ctx, cancel := context.WithCancelCause(w.T.Context())
	_, _, err := w.Init(ctx, in, func(e workflow.Event) {
		if e.Phase == phase && e.Kind == workflow.Finished {
			cancel(app.ErrInterrupted)
		}
	})
	if !errors.Is(err, app.ErrInterrupted) {
		w.T.Fatalf("stopped after %s: %v", phase, err)
	}
}

// A run that goes on must have the configuration of the run before, in all
// that stays.
func TestOtherConfiguration(t *testing.T) {
	pods := netip.MustParsePrefix("10.1.0.0/16")
	cases := map[string]struct {
		reason string
		change func(*bootstrap.InitInput)
		words  []string // of the refusal; none if it must not be refused
	}{
		"Same":     {"nothing differs", func(*bootstrap.InitInput) {}, nil},
		"Subnet":   {"a setting of the cluster", func(in *bootstrap.InitInput) { in.Config.Cluster.Networking.PodSubnets = []netip.Prefix{pods} }, []string{"networking.podSubnet was 10.244.0.0/16 and is now 10.1.0.0/16"}},
		"Endpoint": {"a setting is gone", func(in *bootstrap.InitInput) { in.Config.Cluster.ControlPlaneEndpoint = config.HostPort{} }, []string{"controlPlaneEndpoint was lb.example.com:6443 and is now not set"}},
		"Node": {"settings of the node, all named", func(in *bootstrap.InitInput) {
			in.Config.Node.Name, in.Config.Local.Port = "cp-9", 7443
		}, []string{"nodeRegistration.name was cp-1 and is now cp-9", "localAPIEndpoint.bindPort was 6443 and is now 7443"}},
		"Argument": {"a flag of a component", func(in *bootstrap.InitInput) {
			in.Config.Cluster.APIServer.ExtraArgs = []config.Arg{{Name: "v", Value: "4"}}
		}, []string{"apiServer.extraArgs[v].value was not set and is now 4"}},
		"Harmless": {"what no trace is left of", func(in *bootstrap.InitInput) {
			c := in.Config
			c.Tokens = []config.Token{{Value: "ghijkl.0123456789abcdef", TTL: time.Hour}}
			c.CertificateKey = ""
			c.Timeouts.KubernetesAPI, c.Timeouts.ControlPlane = time.Hour, 9*time.Minute
			c.Node.IgnorePreflight = []string{"NumCPU"}
			c.Node.PullSerial = true
			in.Skip = []string{"addon/kube-proxy"}
		}, nil},
	}
	for name, c := range cases {
		for _, after := range []string{"certs/ca", "etcd/local", "addon/kube-proxy"} {
			t.Run(name+"/"+strings.ReplaceAll(after, "/", "-"), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := apptest.NewWorld(t)
					stopAfter(w, apptest.Input(), after)
					in := apptest.Input()
					c.change(&in)
					if c.words == nil {
						w.Must(in)
						return
					}
					refused(w, in, faults.CodeUnsafe, c.words...)
					dry := apptest.Input()
					c.change(&dry)
					dry.Config.DryRun = true
					refused(w, dry, faults.CodeUnsafe, c.words...)
				})
			})
		}
	}
}

// Where nothing is made yet, nothing keeps a run from another configuration.
func TestOtherConfigurationAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		w.Fuse.Store(4) // the identity, the mark and the record are written, the CA's key is not
		if _, _, err := w.Init(t.Context(), apptest.Input(), nil); !errors.Is(err, apptest.ErrFuse) {
			t.Fatal(err)
		}
		w.Fuse.Store(0)
		if _, err := w.Host.ReadFile(t.Context(), nodefiles.JournalPath); err != nil {
			t.Fatalf("the record comes before all: %v", err)
		}
		in := apptest.Input()
		in.Config.Cluster.Networking.PodSubnets = []netip.Prefix{netip.MustParsePrefix("10.1.0.0/16")}
		w.Must(in)
		r, err := nodefiles.ReadJournal(t.Context(), w.Host)
		if err != nil || r.Config["clusterConfiguration.networking.podSubnet"] != "10.1.0.0/16" {
			t.Errorf("the record is %+v, %v", r, err)
		}
	})
}

// The record has what the next run and reset need, and no secrets; phases
// alone write none.
func TestRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		alone := apptest.Input()
		alone.Only = []string{"certs"}
		w.Must(alone)
		if r, err := nodefiles.ReadJournal(t.Context(), w.Host); r != nil || err != nil {
			t.Errorf("after a phase alone: %+v, %v", r, err)
		}
		w.Must(apptest.Input())
		r, err := nodefiles.ReadJournal(t.Context(), w.Host)
		if err != nil {
			t.Fatal(err)
		}
		if r.Use != nodefiles.UseInit || r.Node != "cp-1" || r.EtcdDataDir != "/var/lib/etcd" || len(r.Config) < 10 {
			t.Errorf("the record is %+v", r)
		}
		data, err := w.Host.ReadFile(t.Context(), nodefiles.JournalPath)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range secretsOf(w) {
			if strings.Contains(string(data), s) {
				t.Errorf("the record holds a secret:\n%s", data)
			}
		}
	})
}

func TestTwoAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		tried := false
		_, _, err := w.Init(t.Context(), apptest.Input(), func(e workflow.Event) {
			if e.Phase != "certs/ca" || e.Kind != workflow.Finished {
				return
			}
			tried = true
			second := refused(w, apptest.Input(), faults.CodeUnsafe, "hactl init", "process ")
			if strings.Contains(second, apptest.KnownToken) || strings.Contains(second, apptest.KnownKey) {
				t.Errorf("the refusal tells a secret: %s", second)
			}
			alone := apptest.Input()
			alone.Only = []string{"certs/sa"}
			refused(w, alone, faults.CodeUnsafe, "hactl init")
			dry := apptest.Input()
			dry.Config.DryRun = true
			if _, _, err := w.Init(t.Context(), dry, nil); err != nil {
				t.Errorf("a dry run meanwhile: %v", app.Explain(err))
			}
		})
		if err != nil || !tried {
			t.Fatal(err, tried)
		}
		w.Must(apptest.Input()) // the first has let go
		alone := apptest.Input()
		alone.Only = []string{"certs/ca"}
		if _, _, err := w.Init(t.Context(), alone, func(workflow.Event) {
			if got := *w.Holder.Load(); !strings.HasSuffix(got, ": hactl init phase certs/ca") {
				t.Errorf("the holder is %q", got)
			}
		}); err != nil {
			t.Error(err)
		}
	})
}

// Who may not lock the machine may still make files of his own.
func TestLockIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		m := &app.Machine{Ports: w.Ports()}
		for _, c := range []struct {
			err error
			ok  bool
		}{{errNoPermission, true}, {errors.New("no space left"), false}, {&host.LockedError{Path: "/x"}, false}} {
			m.Lock = func(context.Context, string) (func() error, error) { return nil, c.err }
			if err := m.Acquire(t.Context(), "hactl init"); (err == nil) != c.ok {
				t.Errorf("lock: %v: hold() = %v", c.err, err)
			}
		}
	})
}

var errNoPermission = fmt.Errorf("open /run/hactl.lock: %w", fs.ErrPermission)

// Patches are the node's: who does not give them again uses them again.
func TestRecordedPatches(t *testing.T) {
	patched := func(w *apptest.World, file, word string) {
		w.T.Helper()
		pod, err := w.Host.ReadFile(w.T.Context(), file)
		if err != nil || !strings.Contains(string(pod), word) {
			w.T.Errorf("%s has no %q: %v", file, word, err)
		}
	}
	with := func(dir string, only ...string) bootstrap.InitInput {
		in := apptest.Input()
		in.Config.PatchesDir, in.Only = dir, only
		return in
	}
	synctest.Test(t, func(t *testing.T) {
		const etcd = "/etc/kubernetes/manifests/etcd.yaml"
		w := apptest.NewWorld(t)
		w.File("/p/etcd.yaml", "metadata: {annotations: {mark: one}}", 0o600)
		w.File("/p/README.txt", "not a patch", 0o600)
		w.File("/q/etcd.yaml", "metadata: {annotations: {mark: two}}", 0o600)
		w.Must(with("/p"))
		patched(w, etcd, "mark: one")

		_, l, err := w.Init(t.Context(), with(""), nil)
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		said := ""
		for _, e := range l.Events {
			if e.Kind == workflow.Warning {
				said += e.Reason
			}
		}
		if !strings.Contains(said, "patches of an earlier run are used") || !strings.Contains(said, "etcd.yaml") || l.Ends()["etcd/local"] != workflow.Unchanged {
			t.Errorf("without --patches: said %q, etcd/local is %s", said, l.Ends()["etcd/local"])
		}
		refused(w, with("/q"), faults.CodeUnsafe, "patches/etcd.yaml")

		w.Must(with("/q", "etcd/local"))
		patched(w, etcd, "mark: two")
		r, err := nodefiles.ReadJournal(t.Context(), w.Host)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(map[string]string{"etcd.yaml": "metadata: {annotations: {mark: two}}"}, r.Patches); diff != "" {
			t.Errorf("recorded patches: -want +got\n%s", diff)
		}
		w.Must(with(""))
		patched(w, etcd, "mark: two")

		if err := w.Host.Mkdir(t.Context(), "/empty", 0o755); err != nil {
			t.Fatal(err)
		}
		w.Must(with("/empty", "etcd/local"))
		if _, l, err := w.Init(t.Context(), with(""), nil); err != nil || l.Warns("patches of an earlier run") || strings.Contains(string(w.MustRead(etcd)), "mark") {
			t.Errorf("after an empty directory, there are still patches: %v", err)
		}
	})
}

// Keys that were there before, such as copied ones, may be open to others.
func TestExposedKeys(t *testing.T) {
	expose := func(w *apptest.World) {
		w.T.Helper()
		for _, name := range []string{"/etc/kubernetes/admin.conf", "/etc/kubernetes/pki/ca.key", "/etc/kubernetes/pki/sa.key"} {
			w.File(name, string(w.MustRead(name)), 0o644)
		}
	}
	warned := func(t *testing.T, l *apptest.Log) {
		t.Helper()
		for _, text := range []string{"admin.conf: its mode is 0644; run: chmod 600 ", "ca.key: its mode is 0644; run: chmod 600 ", "sa.key: its mode is 0644; run: chmod 640 "} {
			if !l.Warns(text) {
				t.Errorf("no warning %q", text)
			}
		}
	}
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		if _, l, err := w.Init(t.Context(), apptest.Input(), nil); err != nil || l.Warns("other users can access") {
			t.Errorf("a new node: %v, or keys of hactl are open", err)
		}
		expose(w)
		_, l, err := w.Init(t.Context(), apptest.Input(), nil)
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		warned(t, l)
	})
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewJoinWorld(t)
		w.MustJoin(apptest.Plane())
		expose(w.World)
		warned(t, w.MustJoin(apptest.Plane()))
	})
}

// A run that goes on takes the version that the first run found.
func TestLabel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		asked := 0
		p := w.Ports()
		p.Release = func(context.Context, string) (string, error) { asked++; return fmt.Sprintf("v1.37.%d", asked), nil }
		run := func(label string, only ...string) {
			t.Helper()
			in := apptest.Input()
			in.Config.Cluster.Version, in.Only = label, only
			if _, err := bootstrap.Init(t.Context(), &app.App{Ports: p}, in, func(string) {}, func(workflow.Event) {}); err != nil {
				t.Fatal(app.Explain(err))
			}
		}
		run("stable-1", "certs")
		run("stable-1", "kubeconfig/admin")
		if asked != 0 {
			t.Errorf("phases that need no version asked %d times", asked)
		}
		run("stable-1")
		run("stable-1")
		run("stable-1.37", "control-plane")
		if asked != 1 {
			t.Errorf("asked %d times, want once for all runs", asked)
		}
		if claim.RecordedVersion(&nodefiles.Record{Use: nodefiles.UseInit, Config: map[string]string{"clusterConfiguration.kubernetesVersion": "v1.37.1"}}, "stable-1.36") != "" {
			t.Error("a label of another minor version takes the recorded one")
		}
	})
}

func TestAddonManifest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		before := w.Snapshot()
		for addon, word := range map[string]string{"coredns": "kind: Deployment", "kube-proxy": "kind: DaemonSet"} {
			in := apptest.Input()
			in.Only = []string{"addon/" + addon}
			m, err := bootstrap.AddonManifest(t.Context(), &app.App{Ports: w.Ports()}, in, func(workflow.Event) {})
			if err != nil {
				t.Fatal(app.Explain(err))
			}
			if !strings.Contains(m.Manifest, word) {
				t.Errorf("%s: no %q in\n%s", addon, word, m.Manifest)
			}
		}
		if diff := cmp.Diff(before, w.Snapshot()); diff != "" {
			t.Errorf("-before +after\n%s", diff)
		}
	})
}

// TestClaimIsRequired: what refuses to destroy a cluster cannot be left out.
func TestClaimIsRequired(t *testing.T) {
	for _, skip := range []string{"claim", "Claim", "claim/"} {
		_, err := app.Options(bootstrap.InitPhases(), nil, []string{skip}, nil, nil)
		var f *faults.Fault
		if !errors.As(err, &f) || f.Exit != faults.CodeUsage {
			t.Errorf("--skip-phases=%s: got %v", skip, err)
		}
	}
	if _, err := app.Options(bootstrap.JoinPhases(), nil, []string{"preflight"}, nil, nil); err != nil {
		t.Errorf("preflight may be skipped: %v", err)
	}
}

// TestNodeDeleted: a kubelet registers its Node only when it starts.
func TestNodeDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		w.Must(apptest.Input())
		if err := w.API.Delete(t.Context(), &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1"}}); err != nil {
			t.Fatal(err)
		}
		w.Must(apptest.Input())
		n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "cp-1"}}
		if err := w.API.Get(t.Context(), n); err != nil || len(n.Spec.Taints) == 0 {
			t.Errorf("the node is not back: %v, %v", n.Spec, err)
		}
	})
}
