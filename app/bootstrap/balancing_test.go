package bootstrap_test

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/testing/goldentest"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/machine/preflight"
	"github.com/hactl/hactl/templates/lbfiles"
)

// ofBalancing are the ends of phase load-balancer.
func ofBalancing(l *apptest.Log) map[string]workflow.Kind {
	ends := l.Ends()
	maps.DeleteFunc(ends, func(path string, _ workflow.Kind) bool { return !optional(path) })
	return ends
}

func allBalancing(k workflow.Kind) map[string]workflow.Kind {
	return map[string]workflow.Kind{
		"load-balancer/haproxy": k, "load-balancer/keepalived": k, "load-balancer/kubeconfig": k, "load-balancer/sync": k,
	}
}

func TestBalancing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := apptest.NewBalanced(apptest.NewWorld(t), "10.0.0.11")
		if diff := cmp.Diff(allBalancing(workflow.Finished), ofBalancing(b.MustInit(apptest.BalancedInput()))); diff != "" {
			t.Errorf("a first run makes everything: -want +got\n%s", diff)
		}
		var all strings.Builder
		for _, file := range []string{apptest.HaproxyFile, apptest.KeepalivedFile, apptest.SyncFile} {
			all.WriteString("# " + file + "\n" + b.Text(t, file))
		}
		goldentest.Check(t, "balancing.golden", all.String())
		if _, ok := b.Objects()["ConfigMap kube-system/hactl-config"]; !ok {
			t.Errorf("no later node learns of it: %q", slices.Sorted(maps.Keys(b.Objects())))
		}
		before, changes := b.Snapshot(), b.Changes.Load()
		if diff := cmp.Diff(allBalancing(workflow.Unchanged), ofBalancing(b.MustInit(apptest.BalancedInput()))); diff != "" {
			t.Errorf("a second run finds everything: -want +got\n%s", diff)
		}
		if n := b.Changes.Load() - changes; n > 0 {
			t.Errorf("a second run changes something %d times:\n%s", n, cmp.Diff(before, b.Snapshot()))
		}
		// What a phase alone is not told, the cluster tells.
		in := bootstrap.InitInput{Config: &config.Init{}, Only: []string{"load-balancer"}, SetFlags: []string{}}
		if diff := cmp.Diff(allBalancing(workflow.Unchanged), ofBalancing(b.MustInit(in))); diff != "" {
			t.Errorf("alone: -want +got\n%s", diff)
		}
		other := apptest.BalancedInput()
		other.Config.Cluster.LoadBalancer.RouterID = 7
		if _, _, err := b.Init(other); err == nil || app.Explain(err).Code != faults.CodeUnsafe {
			t.Errorf("another configuration: %v", err)
		}
	})
}

func TestBalancingDryRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := apptest.NewBalanced(apptest.NewWorld(t), "10.0.0.11")
		before := b.Snapshot()
		in := apptest.BalancedInput()
		in.Config.DryRun = true
		r, l, err := b.Init(in)
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if diff := cmp.Diff(allBalancing(workflow.Finished), ofBalancing(l)); diff != "" {
			t.Errorf("-want +got\n%s", diff)
		}
		var told []string
		for _, c := range r.DryRun.Machine {
			if c.Target == apptest.FollowerConf && (!strings.Contains(c.Content, "client-key-data") || strings.Contains(c.Content, "client-key-data: LS0t")) {
				t.Errorf("the key of the unit is shown:\n%s", c.Content)
			}
			if slices.Contains([]string{apptest.HaproxyFile, apptest.KeepalivedFile, apptest.SyncFile}, c.Target) && strings.Contains(c.Content, "hactl") {
				told = append(told, c.Target)
			}
		}
		if diff := cmp.Diff([]string{apptest.HaproxyFile, apptest.KeepalivedFile, apptest.SyncFile}, told); diff != "" {
			t.Errorf("files that are told with their content: -want +got\n%s", diff)
		}
		if diff := cmp.Diff(before, b.Snapshot()); diff != "" {
			t.Errorf("a dry run changes: -before +after\n%s", diff)
		}
	})
}

// A run that is killed at any change of the phase is continued by the next.
func TestBalancingKilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for at := int64(1); ; at++ {
			b := apptest.NewBalanced(apptest.NewWorld(t), "10.0.0.11")
			in := apptest.BalancedInput()
			in.Skip = []string{"load-balancer"}
			b.MustInit(in)
			in = apptest.BalancedInput()
			in.Only = []string{"load-balancer"}
			b.Dead.Store(true)
			b.Fuse.Store(at)
			_, _, err := b.Init(in)
			survived := b.Fuse.Load() > 0
			b.Dead.Store(false)
			b.Fuse.Store(0)
			if survived {
				if err != nil || at < 8 {
					t.Fatalf("%d changes: %v", at-1, err)
				}
				return
			}
			if err == nil {
				t.Errorf("killed at change %d, it ends well", at)
			}
			b.MustInit(in)
			if diff := cmp.Diff(allBalancing(workflow.Unchanged), ofBalancing(b.MustInit(in))); diff != "" {
				t.Errorf("killed at change %d, a third run: -want +got\n%s", at, diff)
			}
			if b.Text(t, "/var/lib/hactl/lb/haproxy.pending")+b.Text(t, "/var/lib/hactl/lb/keepalived.pending") != "" {
				t.Errorf("killed at change %d: something is never verified", at)
			}
		}
	})
}

func TestBalancingRefused(t *testing.T) {
	cases := map[string]struct {
		reason string
		change func(*apptest.BalancedMachine, *config.Cluster)
		want   string // in what preflight finds
	}{
		"NoPackage": {"the programs must be there", func(b *apptest.BalancedMachine, _ *config.Cluster) { b.Missing = "haproxy" }, "haproxy is not installed"},
		"Foreign": {"somebody's balancer runs here", func(b *apptest.BalancedMachine, _ *config.Cluster) {
			b.File(apptest.HaproxyFile, "listen web\n", 0o644)
		},
			"was not written by hactl"},
		"NoInterface": {"the node cannot hold the address", func(_ *apptest.BalancedMachine, c *config.Cluster) { c.LoadBalancer.Interface = "ens3" },
			"no interface ens3"},
		"Elsewhere": {"clients would not come here", func(_ *apptest.BalancedMachine, c *config.Cluster) { c.ControlPlaneEndpoint.Host = "lb.example.com" },
			"does not lead to the virtual address"},
		"Name": {"a name leads here", func(_ *apptest.BalancedMachine, c *config.Cluster) { c.ControlPlaneEndpoint.Host = "api.example.com" }, ""},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := apptest.NewBalanced(apptest.NewWorld(t), "10.0.0.11")
				in := apptest.BalancedInput()
				c.change(b, &in.Config.Cluster)
				_, _, err := b.Init(in)
				var report *preflight.Report
				switch {
				case c.want == "" && err != nil:
					t.Errorf("%s: %v", c.reason, app.Explain(err))
				case c.want == "":
				case !errors.As(err, &report) || !strings.Contains(app.Explain(err).String(), c.want):
					t.Errorf("%s: %v, want a failed check with %q", c.reason, app.Explain(err), c.want)
				case b.Text(t, apptest.KeepalivedFile) != "":
					t.Errorf("%s: something was written", c.reason)
				}
			})
		})
	}
}

// newBalancedJoin is a machine that joins a cluster which balances for itself.
func newBalancedJoin(t *testing.T) (*apptest.JoinWorld, *apptest.BalancedMachine) {
	first := apptest.NewBalanced(apptest.NewWorld(t), "10.0.0.11")
	first.MustInit(apptest.BalancedInput())
	w := apptest.NewJoinWorldBeside(first.World)
	return w, apptest.NewBalanced(w.World, "10.0.0.12")
}

func TestBalancingJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, b := newBalancedJoin(t)
		l, err := joinOf(w, b, apptest.Plane())
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if diff := cmp.Diff(allBalancing(workflow.Finished), ofBalancing(l)); diff != "" {
			t.Errorf("-want +got\n%s", diff)
		}
		own := b.Text(t, apptest.KeepalivedFile)
		if !strings.Contains(own, "priority 243\n") || !strings.Contains(own, "10.0.0.100/32") || !strings.Contains(own, "virtual_router_id 213") {
			t.Errorf("the cluster said it, and the priority is the address's:\n%s", own)
		}
		var names []string
		for _, s := range lbfiles.Servers([]byte(b.Text(t, apptest.HaproxyFile))) {
			names = append(names, s.String())
		}
		if diff := cmp.Diff([]string{"cp-2=10.0.0.12:6443"}, names); diff != "" {
			t.Errorf("the servers, of which the cluster names none yet: -want +got\n%s", diff)
		}
		l, err = joinOf(w, b, apptest.Plane())
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if diff := cmp.Diff(allBalancing(workflow.Unchanged), ofBalancing(l)); diff != "" {
			t.Errorf("again: -want +got\n%s", diff)
		}
	})
}

func joinOf(w *apptest.JoinWorld, b *apptest.BalancedMachine, in bootstrap.JoinInput) (*apptest.Log, error) {
	l := &apptest.Log{}
	_, err := bootstrap.Join(w.T.Context(), &app.App{Ports: b.With(w.Ports())}, in, func(string) {}, func(e workflow.Event) { l.Events = append(l.Events, e) })
	return l, err
}

// A node's own file may name another interface, and nothing else that is
// other than the cluster's.
func TestBalancingJoinTold(t *testing.T) {
	cases := map[string]struct {
		reason string
		told   config.LoadBalancer
		want   string // in what preflight finds
	}{
		"Interface": {"it is the node's own", config.LoadBalancer{Interface: "eth0"}, ""},
		"RouterID":  {"two groups would hold the address", config.LoadBalancer{RouterID: 7}, "loadBalancer.routerID: this node has 7, the cluster has 213"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, b := newBalancedJoin(t)
				in := apptest.Plane()
				in.Config.LoadBalancer = &c.told
				_, err := joinOf(w, b, in)
				if c.want == "" && err != nil {
					t.Errorf("%s: %v", c.reason, app.Explain(err))
				}
				if c.want != "" && (err == nil || !strings.Contains(app.Explain(err).String(), c.want)) {
					t.Errorf("%s: %v, want %q", c.reason, err, c.want)
				}
			})
		})
	}
}

// A worker has none, and a cluster that does not balance wants none.
func TestBalancingJoinWithout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, b := newBalancedJoin(t)
		l, err := joinOf(w, b, apptest.Worker())
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if ends := ofBalancing(l); len(ends) > 0 || b.Text(t, apptest.HaproxyFile) != "" {
			t.Errorf("a worker balances: %v", ends)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewJoinWorld(t)
		in := apptest.Plane()
		in.Config.LoadBalancer = &config.LoadBalancer{RouterID: 7}
		if _, _, err := w.Join(t.Context(), in, nil); err == nil || !strings.Contains(app.Explain(err).String(), "the cluster has none") {
			t.Errorf("a cluster behind others' balancer: %v", err)
		}
	})
}
