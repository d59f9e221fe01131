package bootstrap_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/nodefiles"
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
			if end := l.Ends()[path]; end != phases.Unchanged && !slices.Contains(always, path) && path != "upload-certs" {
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
