package bootstrap_test

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
)

// A phase alone that is told nothing works on the cluster as it is: it
// brings no default back.
func TestPhaseAloneAsksTheCluster(t *testing.T) {
	bare := func(path string, told ...string) bootstrap.InitInput {
		c := &config.Init{}
		c.Cluster.Version, c.Local.Port = "stable-1", 6443
		return bootstrap.InitInput{Config: c, Only: []string{path}, SetFlags: append([]string{}, told...)}
	}
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		whole := apptest.Input()
		whole.Config.Node.Name = "other-name"
		whole.Config.Local = config.Endpoint{Address: netip.MustParseAddr("10.0.0.11"), Port: 7443}
		whole.Config.Cluster.Scheduler.ExtraArgs = []config.Arg{{Name: "v", Value: "3"}}
		w.NodeName = "other-name"
		w.Must(whole)

		before := w.Snapshot()
		for _, path := range leaves() {
			if path == "bootstrap-token" || path == "preflight" {
				continue // each run makes a token; preflight finds the ports of a stranger
			}
			_, l, err := w.Init(t.Context(), bare(path), nil)
			if err != nil {
				t.Errorf("%s: %v", path, app.Explain(err))
			}
			if end := l.Ends()[path]; end != workflow.Unchanged && !slices.Contains(always, path) && path != "upload-certs" {
				t.Errorf("%s: %s, want unchanged", path, end)
			}
		}
		if diff := cmp.Diff(before, w.Snapshot()); diff != "" {
			t.Errorf("-before +after\n%s", diff)
		}

		// What it is told counts.
		in := bare("control-plane/controller-manager", "pod-network-cidr")
		in.Config.Cluster.Networking.PodSubnets = []netip.Prefix{netip.MustParsePrefix("10.9.0.0/16")}
		w.Must(in)
		pod, err := w.Host.ReadFile(t.Context(), "/etc/kubernetes/manifests/kube-controller-manager.yaml")
		if err != nil || !strings.Contains(string(pod), "--cluster-cidr=10.9.0.0/16") {
			t.Errorf("%v\n%s", err, pod)
		}

		// Without an answer, defaults take the place.
		w.Up.Store(false)
		w.Must(bare("control-plane/scheduler"))
		pod, err = w.Host.ReadFile(t.Context(), "/etc/kubernetes/manifests/kube-scheduler.yaml")
		if err != nil || strings.Contains(string(pod), "--v=3") {
			t.Errorf("%v\n%s", err, pod)
		}
	})
}

// A control plane that joined, or that kubeadm made, has no record of an init, and its Node may
// not have the name of the host.
func TestMarkAloneUsesTheKubeletsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		whole := apptest.Input()
		whole.Config.Node.Name, w.NodeName = "other-name", "other-name"
		w.Must(whole)
		w.Gone(nodefiles.JournalPath)
		w.File("/var/lib/kubelet/pki/kubelet-client-current.pem", apptest.NewAuthority(t, w.Now(), "system:node:other-name").PEM, 0o600)
		n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "other-name"}}
		if err := w.API.Set(n); err != nil {
			t.Fatal(err)
		}

		for _, phase := range []string{"mark-control-plane", "register-identity"} {
			c := &config.Init{}
			c.Cluster.Version, c.Local.Port = "stable-1", 6443
			w.Must(bootstrap.InitInput{Config: c, Only: []string{phase}, SetFlags: []string{}})
		}

		if err := w.API.Get(t.Context(), n); err != nil {
			t.Fatal(err)
		}
		if !metav1.HasLabel(n.ObjectMeta, config.ControlPlaneRole) || !metav1.HasAnnotation(n.ObjectMeta, "hactl.io/node-identity") {
			t.Errorf("labels %v, annotations %v", n.Labels, n.Annotations)
		}
	})
}

// A control plane without a record of init, with two addresses and a Node that does not have the
// host's name, has lost the manifest of its API server.
func TestPhaseAloneReadsTheNode(t *testing.T) {
	const manifest = "/etc/kubernetes/manifests/kube-apiserver.yaml"
	cases := map[string]struct {
		reason   string
		flags    []string
		machine  string // its second address
		endpoint bool   // answers
		want     []string
	}{
		"AsBefore":  {"the endpoint knows the cluster, and the node its address", nil, "10.1.0.11/24", true, nil},
		"Flag":      {"a flag counts", []string{"apiserver-bind-port"}, "10.1.0.11/24", true, []string{"--advertise-address=10.1.0.11", "--secure-port=6443"}},
		"Moved":     {"the machine has lost that address", nil, "10.2.0.11/24", true, []string{"--advertise-address=10.0.0.11", "--secure-port=7443"}},
		"NoCluster": {"defaults apply, with a warning", nil, "10.1.0.11/24", false, []string{"--advertise-address=10.1.0.11", "--service-cluster-ip-range=10.96.0.0/12"}},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewWorld(t)
				ports := w.Ports()
				second := "10.1.0.11/24"
				ports.Addresses = func() ([]netip.Prefix, error) {
					return []netip.Prefix{netip.MustParsePrefix("10.0.0.11/24"), netip.MustParsePrefix(second)}, nil
				}
				var log apptest.Log
				run := func(in bootstrap.InitInput) {
					t.Helper()
					log = apptest.Log{}
					note := func(e workflow.Event) { log.Events = append(log.Events, e) }
					if _, err := bootstrap.Init(t.Context(), &app.App{Ports: ports}, in, func(string) {}, note); err != nil {
						t.Fatal(app.Explain(err))
					}
				}
				whole := apptest.Input()
				whole.Skip = []string{"preflight"}
				whole.Config.Node.Name, w.NodeName = "other-name", "other-name"
				whole.Config.Local = config.Endpoint{Address: netip.MustParseAddr("10.1.0.11"), Port: 7443}
				whole.Config.Cluster.Networking.ServiceSubnets = []netip.Prefix{netip.MustParsePrefix("10.200.0.0/16")}
				run(whole)
				before := string(w.MustRead(manifest))
				w.Gone(nodefiles.JournalPath)
				w.Gone(manifest)
				w.File("/var/lib/kubelet/pki/kubelet-client-current.pem", apptest.NewAuthority(t, w.Now(), "system:node:other-name").PEM, 0o600)
				second = c.machine
				ports.DialAPI = func(_ host.Files, server string, _ []string) kube.API {
					if server == "" && c.endpoint {
						return w.API
					}
					return silentAPI{w.API}
				}

				alone := &config.Init{}
				alone.Cluster.Version, alone.Local.Port = "stable-1", 6443
				run(bootstrap.InitInput{Config: alone, Only: []string{"control-plane/apiserver"}, SetFlags: append([]string{}, c.flags...)})

				after := string(w.MustRead(manifest))
				if diff := cmp.Diff(before, after); c.want == nil && diff != "" {
					t.Errorf("%s: -before +after\n%s", c.reason, diff)
				}
				for _, want := range c.want {
					if !strings.Contains(after, want) {
						t.Errorf("%s: no %s in\n%s", c.reason, want, after)
					}
				}
				if alone.Node.Name != "other-name" || log.Warns("have their defaults") == c.endpoint {
					t.Errorf("%s: node %s, events %v", c.reason, alone.Node.Name, log.Events)
				}
			})
		})
	}
}

// silentAPI is an API server that is not ready.
type silentAPI struct{ kube.API }

func (silentAPI) Raw(context.Context, string) ([]byte, error) { return nil, syscall.ECONNREFUSED }
