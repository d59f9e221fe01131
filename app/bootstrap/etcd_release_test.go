package bootstrap_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
)

func TestEtcdOfANewCluster(t *testing.T) {
	const newest, kubeadms = "registry.k8s.io/etcd:3.7.5-0", "registry.k8s.io/etcd:3.7.0-0"
	type change func(*apptest.World, *bootstrap.InitInput)
	refusing := func(why string) change {
		return func(w *apptest.World, _ *bootstrap.InitInput) {
			w.Runtime.OnPull(func(_ context.Context, image string) error {
				if image == newest {
					return errors.New(why)
				}
				return nil
			})
		}
	}
	preloaded := func(w *apptest.World, _ *bootstrap.InitInput) { w.Runtime.SetImages(kubeadms) }
	for name, c := range map[string]struct {
		program, want string
		changes       []change
	}{
		"Default":     {"hactl", newest, nil},
		"AsKubeadm":   {"kubeadm", kubeadms, nil},
		"Preloaded":   {"hactl", newest, []change{preloaded}},
		"OlderMirror": {"hactl", kubeadms, []change{refusing("not found")}},
		"Offline":     {"hactl", kubeadms, []change{preloaded, refusing("dial tcp: i/o timeout")}},
		"BundleOfAPinnedFile": {"hactl", "registry.k8s.io/etcd:3.7.3-0", []change{
			func(w *apptest.World, _ *bootstrap.InitInput) { w.Runtime.SetImages("registry.k8s.io/etcd:3.7.3-0") },
			refusing("dial tcp: i/o timeout"),
		}},
		"NeverPulls": {"hactl", kubeadms, []change{preloaded, func(_ *apptest.World, in *bootstrap.InitInput) {
			in.Config.Node.PullPolicy = corev1.PullNever
		}}},
		"WithoutPreflight": {"hactl", kubeadms, []change{preloaded, func(_ *apptest.World, in *bootstrap.InitInput) {
			in.Skip = []string{"preflight"}
		}}},
		"OtherRepository": {"hactl", "example.com/etcd:3.7.0-0", []change{func(_ *apptest.World, in *bootstrap.InitInput) {
			in.Config.Cluster.ImageRepository = "example.com"
		}}},
		"OtherRepositoryFromTheList": {"hactl", "example.com/etcd:3.7.5-0", []change{func(w *apptest.World, in *bootstrap.InitInput) {
			in.Config.Cluster.ImageRepository = "example.com"
			w.Runtime.OnPull(func(_ context.Context, image string) error {
				if image == "example.com/etcd:3.7.0-0" {
					return errors.New("not found")
				}
				return nil
			})
		}}},
		"Named": {"hactl", "registry.k8s.io/etcd:3.7.2-0", []change{func(_ *apptest.World, in *bootstrap.InitInput) {
			in.Config.Cluster.Etcd.Local = &config.LocalEtcd{ImageTag: "3.7.2-0"}
		}}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewWorld(t)
				for run := range 2 { // the second run can get every image, and changes none
					in := apptest.Input()
					for _, change := range c.changes {
						change(w, &in)
					}
					if run > 0 {
						w.Runtime.OnPull(nil)
					}
					if err := initAs(w, c.program, in); err != nil {
						t.Fatal(err)
					}
					if manifest := string(w.Read(config.ManifestsDir + "/etcd.yaml")); !strings.Contains(manifest, "image: "+c.want) {
						t.Errorf("want %s in:\n%s", c.want, manifest)
					}
				}
			})
		})
	}
}

// The other member runs 3.7.5, whose image the joining node cannot get.
func TestJoinWithAnotherPatchOfEtcd(t *testing.T) {
	const repository = "registry.k8s.io/etcd:"
	for name, c := range map[string]struct {
		has, runs, warns string
		policy           corev1.PullPolicy
	}{
		"OlderBundle":       {has: "3.7.0-0", runs: "3.7.0-0", warns: "instead"},
		"OtherMinor":        {has: "3.6.18-0"},
		"NeverPulls":        {has: "3.7.3-0", runs: "3.7.3-0", warns: "instead", policy: corev1.PullNever},
		"NeverPullsHasNone": {has: "3.6.18-0", runs: "3.7.5-0", warns: "crictl pull IMAGE", policy: corev1.PullNever},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, in := apptest.NewJoinWorld(t), apptest.Plane()
				in.Config.Node.PullPolicy = c.policy
				w.Runtime.SetImages(repository + c.has)
				w.Runtime.OnPull(func(_ context.Context, image string) error {
					if strings.HasPrefix(image, repository) {
						return errors.New("dial tcp: i/o timeout")
					}
					return nil
				})
				_, log, err := w.Join(t.Context(), in, nil)
				if c.runs == "" {
					if err == nil || !strings.Contains(err.Error(), "3.7.5-0") {
						t.Errorf("got %v, want a refusal that names the image", err)
					}
					return
				}
				if err != nil || !log.Warns(c.warns) || !log.Warns(repository+"3.7.5-0") {
					t.Fatalf("%v; events: %+v", err, log.Events)
				}
				if manifest := string(w.Read(w.Host, apptest.EtcdManifest)); !strings.Contains(manifest, repository+c.runs) {
					t.Errorf("want %s in:\n%s", c.runs, manifest)
				}
			})
		})
	}
}
