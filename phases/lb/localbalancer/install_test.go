package localbalancer

import (
	"context"
	"errors"
	"strings"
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
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/kube/kubetest"
	"github.com/hactl/hactl/internal/workflow"
)

const joined = "api.example.com:6443"

// worker is a node whose kubelet reports to the cluster after each restart, unless it uses an
// address that is cut off.
type worker struct {
	*Task
	host     *hosttest.Memory
	cutOff   string
	restarts int
}

func newWorker(t *testing.T) *worker {
	h, cluster := hosttest.NewMemory(), kubetest.NewMemory()
	w := &worker{host: h}
	conf := api.Config{
		Clusters:       map[string]*api.Cluster{"k": {Server: "https://" + joined, CertificateAuthorityData: []byte("ca")}},
		AuthInfos:      map[string]*api.AuthInfo{"u": {ClientCertificate: "/var/lib/kubelet/pki/kubelet-client-current.pem"}},
		Contexts:       map[string]*api.Context{"c": {Cluster: "k", AuthInfo: "u"}},
		CurrentContext: "c",
	}
	data, err := clientcmd.Write(conf)
	check(t, err)
	check(t, h.WriteFile(t.Context(), kubeletConf, data, 0o600))
	h.SetService(config.KubeletUnit, host.ServiceStatus{Active: true})
	h.HandleService(config.KubeletUnit, func(host.ServiceAction) error {
		w.restarts++
		if k, err := nodefiles.ReadKubeconfig(context.Background(), h, kubeletConf); err != nil || strings.Contains(k.Cluster.Server, w.cutOff) && w.cutOff != "" {
			return err
		}
		seen := metav1.NewMicroTime(time.Now().Add(time.Microsecond))
		return cluster.Put(context.Background(), &coordinationv1.Lease{
			TypeMeta:   metav1.TypeMeta{APIVersion: "coordination.k8s.io/v1", Kind: "Lease"},
			ObjectMeta: metav1.ObjectMeta{Namespace: "kube-node-lease", Name: "worker-1"}, Spec: coordinationv1.LeaseSpec{RenewTime: &seen},
		})
	})
	check(t, cluster.Put(t.Context(), &corev1.Node{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Node"}, ObjectMeta: metav1.ObjectMeta{Name: "worker-1"}}))
	cluster.HandleRaw("/api/v1/namespaces/default/endpoints/kubernetes", func() ([]byte, error) {
		return []byte(`{"subsets":[{"addresses":[{"ip":"10.0.0.11"}],"ports":[{"name":"https","port":6443}]}]}`), nil
	})
	h.SetService(Unit, host.ServiceStatus{})
	h.HandleService(Unit, func(a host.ServiceAction) error {
		if a != host.RestartService {
			return nil
		}
		return h.WriteFile(context.Background(), ListFile, []byte(`{"servers":[{"address":"10.0.0.11:6443"}]}`), 0o644)
	})
	w.Task = &Task{
		Host: h, Node: "worker-1", API: func(string) kube.API { return cluster }, Now: time.Now,
		Executable: func() (string, error) { return "/usr/local/bin/hactl", nil }, Listen: func(string) error { return nil },
	}
	return w
}

// run runs the phases as a new process would, and returns how many changed something.
func (w *worker) run(t *testing.T, list []workflow.Phase[Task]) (changed int, err error) {
	task := *w.Task
	err = workflow.Run(t.Context(), list, &task, workflow.Options{Notify: func(e workflow.Event) {
		t.Log(e.Phase, e.Kind, e.Reason)
		if e.Kind == workflow.Finished {
			changed++
		}
	}})
	return changed, err
}

func (w *worker) conf(t *testing.T) string {
	data, err := w.host.ReadFile(t.Context(), kubeletConf)
	check(t, err)
	return string(data)
}

// TestInstall: the kubelet uses the balancer, a second run changes nothing, and remove leaves
// the node as it was.
func TestInstall(t *testing.T) {
	t.Parallel()
	w := newWorker(t)
	before := w.conf(t)
	for _, step := range []struct {
		list    []workflow.Phase[Task]
		changed int
	}{{RemovePhases(), 0}, {InstallPhases(), 3}, {InstallPhases(), 0}} {
		if changed, err := w.run(t, step.list); err != nil || changed != step.changed {
			t.Fatalf("%d phases changed something, want %d; %v", changed, step.changed, err)
		}
	}
	for _, line := range []string{"server: https://127.0.0.1:6443\n", "tls-server-name: kubernetes.default.svc\n"} {
		if !strings.Contains(w.conf(t), line) {
			t.Errorf("the kubeconfig lacks %q:\n%s", line, w.conf(t))
		}
	}
	unit, err := w.host.ReadFile(t.Context(), unitFile)
	if check(t, err); !strings.Contains(string(unit), " lb agent run --bind-port=6443 --endpoint="+joined+"\n") {
		t.Errorf("the unit does not know the address of the cluster:\n%s", unit)
	}
	if err := Lacking(t.Context(), w.API(""), 6443); err != nil {
		t.Errorf("kube-proxy may use it: %v", err)
	}
	var lacking *faults.Fault // without the port in the command, the balancer would stay at its own
	if err := Lacking(t.Context(), w.API(""), 7443); !errors.As(err, &lacking) || !strings.Contains(err.Error(), "worker-1") ||
		!strings.HasSuffix(lacking.Fixes.Texts()[0], "--bind-port 7443") {
		t.Errorf("at another port, the worker has none: %+v", err)
	}
	state, err := w.Read(t.Context())
	if check(t, err); !state.Healthy() || state.Registration != joined || len(state.Servers) != 1 {
		t.Errorf("%+v", state)
	}
	if _, err := w.run(t, RemovePhases()); err != nil {
		t.Fatal(err)
	}
	if Lacking(t.Context(), w.API(""), 6443) == nil {
		t.Error("after remove, the node still has the annotation")
	}
	if diff := cmp.Diff(before, w.conf(t)); diff != "" || Installed(t.Context(), w.host) {
		t.Errorf("after remove: -before +after\n%s", diff)
	}
}

// TestMove: when the cluster gets another endpoint, the kubelet goes back to the new one.
func TestMove(t *testing.T) {
	t.Parallel()
	w := newWorker(t)
	if _, err := w.run(t, InstallPhases()); err != nil {
		t.Fatal(err)
	}
	const other = "https://lb2.example.com:6443"
	for _, c := range []struct{ from, want string }{
		{"", joined},                             // the endpoint is the same
		{"https://old.example.com:6443", joined}, // a user has chosen another one
		{"https://" + joined, "lb2.example.com:6443"},
	} {
		m := &Move{Host: w.host, From: []string{c.from}, To: other}
		check(t, workflow.Run(t.Context(), []workflow.Phase[Move]{EndpointPhase()}, m, workflow.Options{}))
		state, err := w.Read(t.Context())
		if check(t, err); state.Registration != c.want {
			t.Errorf("from %q: %s, want %s", c.from, state.Registration, c.want)
		}
	}
	if _, err := w.run(t, RemovePhases()); err != nil || !strings.Contains(w.conf(t), "server: "+other+"\n") {
		t.Errorf("%v\n%s", err, w.conf(t))
	}
}

// TestRollBack: if the kubelet does not reach the cluster, it uses what it used before.
func TestRollBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorker(t)
		before := w.conf(t)
		w.cutOff = "127.0.0.1"
		_, err := w.run(t, InstallPhases())
		var fault *faults.Fault
		if !errors.As(err, &fault) || fault.Exit != faults.CodeTimeout {
			t.Errorf("want a timeout, got %v", err)
		}
		if diff := cmp.Diff(before, w.conf(t)); diff != "" || w.restarts != 2 || Installed(t.Context(), w.host) {
			t.Errorf("%d restarts of the kubelet; kubeconfig: -before +after\n%s", w.restarts, diff)
		}

		w.cutOff = ""
		if _, err := w.run(t, InstallPhases()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // in the bubble: the last sign of life is from before
		before, w.cutOff, w.Port = w.conf(t), "127.0.0.1:7443", 7443
		if _, err := w.run(t, InstallPhases()); err == nil {
			t.Error("moved to another port, although the kubelet does not reach the cluster there")
		}
		if state, err := w.Read(t.Context()); err != nil || state.Address != Address(6443) || before != w.conf(t) {
			t.Errorf("%+v, %v; kubeconfig: -before +after\n%s", state, err, cmp.Diff(before, w.conf(t)))
		}
		w.Port = 0
		time.Sleep(time.Second)
		before, w.cutOff = w.conf(t), joined
		if _, err := w.run(t, RemovePhases()); err == nil {
			t.Error("removed, although the endpoint does not answer")
		}
		if diff := cmp.Diff(before, w.conf(t)); diff != "" || !Installed(t.Context(), w.host) {
			t.Errorf("kubeconfig: -before +after\n%s", diff)
		}
	})
}

// TestRefuses: nothing changes on a node that has no use for the balancer, or where its port is
// taken.
func TestRefuses(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*worker) error
		says   string
	}{
		"NoNode":    {func(w *worker) error { return w.host.Remove(t.Context(), kubeletConf) }, "does not belong to a cluster"},
		"PortTaken": {func(w *worker) error { w.Listen = func(string) error { return errors.New("in use") }; return nil }, "port 6443"},
		"OwnAddress": {func(w *worker) error {
			return w.host.WriteFile(t.Context(), kubeletConf, []byte(strings.Replace(w.conf(t), joined, "127.0.0.1:6443", 1)), 0o600)
		}, "not that of the cluster"},
	} {
		w := newWorker(t)
		check(t, c.change(w))
		if _, err := w.run(t, InstallPhases()); err == nil || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: want %q, got %v", name, c.says, err)
		}
		if w.restarts > 0 || Installed(t.Context(), w.host) {
			t.Errorf("%s: something changed", name)
		}
	}
}

// TestControlPlane: the balancer prefers the API server of this node, at whose port it does not
// listen, and to which the kubelet goes back.
func TestControlPlane(t *testing.T) {
	t.Parallel()
	w := newWorker(t)
	check(t, w.host.WriteFile(t.Context(), config.ManifestsDir+"/kube-apiserver.yaml", []byte(manifest), 0o600))
	if _, err := w.run(t, InstallPhases()); err != nil {
		t.Fatal(err)
	}
	unit, err := w.host.ReadFile(t.Context(), unitFile)
	if check(t, err); !strings.Contains(string(unit), " --bind-port=6444 --endpoint=10.0.0.11:6443 --prefer-endpoint\n") {
		t.Errorf("the unit:\n%s", unit)
	}
	if changed, err := w.run(t, InstallPhases()); err != nil || changed > 0 || !strings.Contains(w.conf(t), "server: https://127.0.0.1:6444\n") {
		t.Errorf("the second run changed %d times: %v\n%s", changed, err, w.conf(t))
	}
	m := &Move{Host: w.host, From: []string{"https://10.0.0.11:6443"}, To: "https://lb.example.com:6443"}
	check(t, workflow.Run(t.Context(), []workflow.Phase[Move]{EndpointPhase()}, m, workflow.Options{}))
	if _, err := w.run(t, RemovePhases()); err != nil || !strings.Contains(w.conf(t), "server: https://10.0.0.11:6443\n") {
		t.Errorf("%v\n%s", err, w.conf(t))
	}
}

const manifest = `{"apiVersion":"v1","kind":"Pod","metadata":{"name":"kube-apiserver"},"spec":{"containers":[{"name":"kube-apiserver",
"command":["kube-apiserver","--advertise-address=10.0.0.11","--secure-port=6443"]}]}}`

// TestPort: the balancer can get another port, also if a run was killed at any moment. If the
// balancer does not start there, it stays at the earlier port.
func TestPort(t *testing.T) {
	t.Parallel()
	for name, killed := range map[string]func(*worker) error{
		"Whole": func(*worker) error { return nil },
		"BeforeRestart": func(w *worker) error { // the unit has its new file, but runs with the earlier one
			unit, err := w.host.ReadFile(t.Context(), unitFile)
			check(t, err)
			return w.host.WriteFile(t.Context(), unitFile, []byte(strings.Replace(string(unit), "port=6443", "port=7443", 1)), 0o644)
		},
		"BeforeKubelet": func(w *worker) error {
			_, err := w.run(t, InstallPhases()[:1])
			return err
		},
	} {
		w := newWorker(t)
		_, err := w.run(t, InstallPhases())
		check(t, err)
		before, err := w.host.Services().Status(t.Context(), Unit)
		check(t, err)
		w.Port = 7443
		check(t, killed(w))
		if _, err := w.run(t, InstallPhases()); err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		state, err := w.Read(t.Context())
		check(t, err)
		after, err := w.host.Services().Status(t.Context(), Unit)
		check(t, err)
		if !state.Used || state.Address != Address(7443) || state.Registration != joined || !after.Started.After(before.Started) {
			t.Errorf("%s: %+v, started %s, then %s", name, state, before.Started, after.Started)
		}
	}

	w := newWorker(t)
	_, err := w.run(t, InstallPhases())
	check(t, err)
	w.host.HandleService(Unit, func(host.ServiceAction) error {
		if unit, err := w.host.ReadFile(context.Background(), unitFile); err != nil || strings.Contains(string(unit), "7443") {
			return errors.New("it does not start")
		}
		return nil
	})
	w.Port = 7443
	if _, err := w.run(t, InstallPhases()); err == nil {
		t.Error("installed, although the balancer does not start")
	}
	if state, err := w.Read(t.Context()); err != nil || !state.Healthy() || state.Address != Address(6443) {
		t.Errorf("the kubelet is cut off: %+v, %v", state, err)
	}
}

// TestReset: a node that was reset no longer counts as one with a balancer, because it may join again
// without one. A cluster that does not answer, or has forgotten the node, stops no reset.
func TestReset(t *testing.T) {
	t.Parallel()
	for name, away := range map[string]error{"": nil, "Unreachable": syscall.ECONNREFUSED, "Removed": apierrors.NewNotFound(corev1.Resource("nodes"), "worker-1")} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorker(t)
			_, err := w.run(t, InstallPhases())
			check(t, err)
			cluster := w.API("").(*kubetest.Memory)
			cluster.Intercept(func(kube.Verb, runtime.Object) error { return away })
			began := time.Now()
			if _, err := w.run(t, []workflow.Phase[Task]{ResetPhase()}); err != nil || Installed(t.Context(), w.host) || time.Since(began) > 10*time.Second {
				t.Errorf("%s: %v after %s", name, err, time.Since(began))
			}
			cluster.Intercept(nil)
			if err := Lacking(t.Context(), cluster, 6443); away == nil && err == nil {
				t.Error("kube-proxy may still use the balancer of a node that has none")
			}
		})
	}
}

// TestCAFile: a kubeconfig may also name the file of the CA.
func TestCAFile(t *testing.T) {
	t.Parallel()
	w := newWorker(t)
	conf := strings.Replace(w.conf(t), "certificate-authority-data: Y2E=", "certificate-authority: pki/ca.crt", 1)
	check(t, w.host.WriteFile(t.Context(), kubeletConf, []byte(conf), 0o600))
	check(t, w.host.WriteFile(t.Context(), "/etc/kubernetes/pki/ca.crt", []byte("ca"), 0o644))
	if _, err := w.run(t, InstallPhases()); err != nil || !strings.Contains(w.conf(t), "server: https://127.0.0.1:6443\n") {
		t.Errorf("%v\n%s", err, w.conf(t))
	}
}
