package bootstrap_test

import (
	"context"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/lb/lbcheck"
)

// deaf is a balancer whose packets nobody answers.
func deaf(ctx context.Context) (net.Conn, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// absent is a balancer that nobody made yet.
func absent(context.Context) (net.Conn, error) { return nil, apptest.RefusedDial() }

// beside makes a cluster of its own, which answers at a balancer.
func beside(t *testing.T) func(context.Context) (net.Conn, error) {
	other := apptest.NewWorld(t)
	other.Must(apptest.Input())
	return func(context.Context) (net.Conn, error) { return other.Serve(), nil }
}

// aboutEndpoint are the warnings about the control-plane endpoint, before and
// after.
func aboutEndpoint(l *apptest.Log) (list []string) {
	for _, e := range l.Events {
		if e.Kind == workflow.Warning && (e.Phase == lbcheck.PhaseName || strings.Contains(e.Reason, "LoadBalancer: ")) {
			list = append(list, e.Phase+": "+e.Reason)
		}
	}
	return list
}

// A cluster that has the endpoint already is found before anything is
// written, in a dry run as well.
func TestInitEndpointTaken(t *testing.T) {
	for _, dry := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := apptest.NewWorld(t)
			w.Balancer = beside(t)
			in := apptest.Input()
			in.Config.DryRun = dry
			refused(w, in, faults.CodePreflight, "LoadBalancer: another cluster", "--control-plane-endpoint")

			in = apptest.Input()
			in.Config.DryRun, in.Config.Node.IgnorePreflight = dry, []string{"LoadBalancer"}
			_, l, err := w.Init(t.Context(), in, nil)
			if err != nil {
				t.Fatal(app.Explain(err))
			}
			want := []string{"preflight: ignored: LoadBalancer: another cluster"}
			if !dry {
				want = append(want, "control-plane-endpoint: lb.example.com:6443 does not lead to the cluster: cp-1 is of another cluster")
			}
			if got := aboutEndpoint(l); len(got) != len(want) || !strings.HasPrefix(got[0], want[0]) || !strings.HasPrefix(got[len(got)-1], want[len(want)-1]) {
				t.Errorf("ignored (dry run: %t): told %q, want %q", dry, got, want)
			}
		})
	}
}

// Two machines must not make the same cluster twice.
func TestInitEndpointOfSameCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first := apptest.NewWorld(t)
		first.Must(apptest.Input())
		w := apptest.NewWorld(t)
		w.Balancer = func(context.Context) (net.Conn, error) { return first.Serve(), nil }
		for _, name := range []string{"ca.crt", "ca.key"} {
			w.File("/etc/kubernetes/pki/"+name, string(first.MustRead("/etc/kubernetes/pki/"+name)), 0o600)
		}
		refused(w, apptest.Input(), faults.CodePreflight, "is up already", "hactl token create --control-plane")
	})
}

// The endpoint leads to the cluster when a run ends, or there is one warning.
func TestInitEndpoint(t *testing.T) {
	cases := map[string]struct {
		reason   string
		balancer func(context.Context) (net.Conn, error)
		change   func(*config.Init)
		warns    []string      // each begins with its phase
		longer   time.Duration // than with a balancer that is there
	}{
		"There":  {reason: "nothing to say, and nothing to wait for"},
		"Absent": {reason: "the balancer may come later", balancer: absent, warns: []string{"control-plane-endpoint: lb.example.com:6443 does not lead"}},
		"Silent": {
			reason: "preflight has said it, and joins wait for it", balancer: deaf, longer: time.Second,
			warns: []string{"preflight: LoadBalancer: no response"},
		},
		"None": {reason: "a cluster without a common address", balancer: deaf, change: func(c *config.Init) { c.Cluster.ControlPlaneEndpoint = config.HostPort{} }},
		"Own":  {reason: "this node's own API server", balancer: deaf, change: func(c *config.Init) { c.Cluster.ControlPlaneEndpoint = config.HostPort{Host: "10.0.0.11"} }},
	}
	var usual time.Duration
	synctest.Test(t, func(t *testing.T) { usual = timed(func() { apptest.NewWorld(t).Must(apptest.Input()) }) })
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewWorld(t)
				w.Balancer = c.balancer
				in := apptest.Input()
				if c.change != nil {
					c.change(in.Config)
				}
				var l *apptest.Log
				took := timed(func() {
					var err error
					if _, l, err = w.Init(t.Context(), in, nil); err != nil {
						t.Fatal(app.Explain(err))
					}
				})
				wantWarnings(t, c.reason, l, c.warns...)
				if took > usual+c.longer {
					t.Errorf("%s: took %s, want at most %s more than %s", c.reason, took, c.longer, usual)
				}
			})
		})
	}
}

func timed(f func()) time.Duration {
	began := time.Now()
	f()
	return time.Since(began)
}

func wantWarnings(t *testing.T, reason string, l *apptest.Log, want ...string) {
	t.Helper()
	got := aboutEndpoint(l)
	if len(got) != len(want) {
		t.Errorf("%s: told %q, want %q", reason, got, want)
		return
	}
	for i := range want {
		if !strings.HasPrefix(got[i], want[i]) || !strings.Contains(got[i], "fix  ") {
			t.Errorf("%s: told %q, want %q and how to mend it", reason, got[i], want[i])
		}
	}
}

// A name that leads to this node too is judged by its other addresses.
func TestEndpointElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		p := w.Ports()
		p.Resolve = func(context.Context, string) ([]netip.Addr, error) {
			return []netip.Addr{netip.MustParseAddr("10.0.0.11"), netip.MustParseAddr("10.0.0.12")}, nil
		}
		c := apptest.Input().Config
		c.Local.Port = 6443
		n := &lbcheck.Node{Files: p.Host, Config: c, Addresses: p.Addresses, Dial: p.DialTCP, Resolve: p.Resolve, Now: p.Now}
		list, err := n.Elsewhere(t.Context(), "lb.example.com")
		if err != nil || len(list) != 1 || list[0].String() != "10.0.0.12" {
			t.Errorf("elsewhere is %v, %v", list, err)
		}
		c.Cluster.ControlPlaneEndpoint.Port = 8443 // of a balancer on this node
		if list, _ = n.Elsewhere(t.Context(), "lb.example.com"); len(list) != 2 {
			t.Errorf("behind another port is %v", list)
		}
	})
}

// A control plane that joins looks, too; a worker and a dry run do not.
func TestJoinEndpoint(t *testing.T) {
	const warning = "control-plane-endpoint: lb.example.com:6443 does not lead"
	cases := map[string]struct {
		reason string
		in     bootstrap.JoinInput
		absent bool
		warns  []string
	}{
		"There":  {reason: "nothing to say", in: apptest.Plane()},
		"Absent": {reason: "other nodes and users will not get in", in: apptest.Plane(), absent: true, warns: []string{warning}},
		"Worker": {reason: "it could not have joined", in: apptest.Worker(), absent: true},
		"DryRun": {reason: "nothing was made", in: with(apptest.Plane(), func(c *config.JoinNode) { c.DryRun = true }), absent: true},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewJoinWorld(t)
				if c.absent {
					w.Balancer = absent
				}
				wantWarnings(t, c.reason, w.MustJoin(c.in), c.warns...)
			})
		})
	}
}
