package restart_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/restart"
	"github.com/hactl/hactl/templates/staticpod"
)

func (n *node) manifest(component string) []byte {
	data, err := n.host.ReadFile(context.Background(), staticpod.Path(config.ManifestsDir, component))
	n.check(err)
	return data
}

// interruptSwap gives a component a manifest, and ends the run a few seconds after it has written that.
func (n *node) interruptSwap(r *restart.Restarter, component string, manifest []byte) {
	ctx, cancel := context.WithCancel(n.t.Context())
	go func() {
		for ctx.Err() == nil && !bytes.Equal(n.manifest(component), manifest) {
			time.Sleep(100 * time.Millisecond)
		}
		cancel()
	}()
	if err := r.Swap(ctx, map[string][]byte{component: manifest}); err == nil || !restart.Interrupted(n.t.Context(), n.host, component) {
		n.t.Fatalf("the first run was not interrupted: %v", err)
	}
	time.Sleep(10 * time.Second)
}

// emptied is an etcd that has another cluster's ID while its manifest is of version v2.
type emptied struct {
	etcd.Cluster
	n *node
}

func (e emptied) Health(ctx context.Context) (etcd.Report, error) {
	r, err := e.Cluster.Health(ctx)
	if bytes.Contains(e.n.manifest("etcd"), []byte(":v2")) {
		r.ClusterID++
	}
	return r, err
}

// TestSwapAgain: a run that continues an interrupted one requires what has worked before the first.
func TestSwapAgain(t *testing.T) {
	for name, component := range map[string]string{"FailsItsProbes": "kube-scheduler", "HasOtherData": "etcd"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				time.Sleep(2 * time.Second)
				r, next := n.restarter(), staticPod(component, "v2")
				if component != "etcd" {
					next.LivePath = "/forbidden"
				}
				r.Etcd = func(context.Context, []string) (etcd.Cluster, func() error, error) {
					return emptied{n.etcd, n}, func() error { return nil }, nil
				}
				manifest, err := next.YAML()
				n.check(err)
				n.interruptSwap(r, component, manifest)
				if err := r.Swap(t.Context(), map[string][]byte{component: manifest}); err == nil {
					t.Error("the second run accepts the manifest")
				}
				time.Sleep(10 * time.Second) // for the kubelet
			})
		})
	}
}

// TestSwapNamesTheGoodManifest begins with a broken manifest whose run was interrupted, and which cannot be taken back.
func TestSwapNamesTheGoodManifest(t *testing.T) {
	const component = "kube-scheduler"
	file := staticpod.Path(config.ManifestsDir, component)
	for name, between := range map[string]func(*node){
		"MonthsLater": func(*node) { time.Sleep(90 * 24 * time.Hour) },
		"Edited": func(n *node) {
			edited := bytes.Replace(n.manifest(component), []byte("100m"), []byte("200m"), 1)
			n.check(n.host.WriteFile(n.t.Context(), file, edited, 0o600))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t)
				time.Sleep(2 * time.Second)
				r, good := n.restarter(), n.manifest(component)
				manifest, err := staticPod(component, "broken").YAML()
				n.check(err)
				n.interruptSwap(r, component, manifest)
				between(n)
				var fixer interface{ Fix() []string }
				if err = r.Swap(t.Context(), map[string][]byte{component: manifest}); !errors.As(err, &fixer) {
					t.Fatalf("the second run has no fix: %v", err)
				}
				isNamed := false
				for word := range strings.FieldsSeq(strings.Join(fixer.Fix(), " ")) {
					content, _ := n.host.ReadFile(t.Context(), strings.TrimSuffix(word, ";"))
					isNamed = isNamed || bytes.Equal(content, good)
				}
				if !isNamed {
					t.Errorf("no fix names the good manifest: %q", fixer.Fix())
				}
				time.Sleep(10 * time.Second) // for the kubelet
			})
		})
	}
}
