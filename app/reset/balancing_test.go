package reset

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/lb"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/lbfiles"
)

// A whole reset takes the load balancer away, after the member of etcd and
// before the rest; one that was killed is continued.
func TestBalancingResetWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := apptest.NewBalanced(apptest.NewWorld(t), "10.0.0.11")
		b.MustInit(apptest.BalancedInput())
		w := &resetWorld{World: b.World, etcd: etcdtest.NewMemory("cp-1", "https://10.0.0.11:2379"), answer: true}
		w.etcd.Join("cp-2", "https://10.0.0.12:2380")
		w.run()
		reset := func() (*apptest.Log, error) {
			p := b.With(b.Ports())
			p.DialEtcd = func(context.Context, host.Files, string, []string) (etcd.Cluster, func() error, error) {
				return w.etcd, func() error { return nil }, nil
			}
			l := &apptest.Log{}
			in := Input{Config: &config.Reset{Force: true, CRISocket: "unix:///run/containerd/containerd.sock"}}
			_, err := Reset(t.Context(), &app.App{Ports: p}, in, func(string) {}, func(e workflow.Event) { l.Events = append(l.Events, e) })
			return l, err
		}
		for at := int64(1); at < 8; at += 2 {
			b.Dead.Store(true)
			b.Fuse.Store(at)
			_, err := reset()
			b.Dead.Store(false)
			b.Fuse.Store(0)
			if err == nil {
				t.Fatalf("killed at change %d, it ends well", at)
			}
		}
		l, err := reset()
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if ends := l.Ends(); ends["cleanup-node"] != workflow.Finished {
			t.Errorf("the reset ends with %v", ends)
		}
		for _, file := range []string{apptest.HaproxyFile, apptest.KeepalivedFile, apptest.SyncFile, apptest.FollowerConf} {
			if b.Text(t, file) != "" {
				t.Errorf("%s is still there", file)
			}
		}
		for _, unit := range []string{"haproxy.service", "keepalived.service", "hactl-lb-sync.service"} {
			if status, err := b.Host.Services().Status(t.Context(), unit); err != nil || status.Active || status.Enabled {
				t.Errorf("%s: %+v %v", unit, status, err)
			}
		}
		l, err = reset()
		if _, there := l.Ends()["load-balancer"]; err != nil || there {
			t.Errorf("nothing is left to do, and it ends with %v, %v", l.Ends(), err)
		}
	})
}

// A reset takes away what init made, and what others made stays.
func TestBalancingReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := apptest.NewBalanced(apptest.NewWorld(t), "10.0.0.11")
		b.MustInit(apptest.BalancedInput())
		edited := b.Text(t, apptest.HaproxyFile) + "# mine\n"
		b.File(apptest.HaproxyFile, edited, 0o644)
		p := b.With(b.Ports())
		l := &apptest.Log{}
		in := Input{Config: &config.Reset{CRISocket: "unix:///run/containerd/containerd.sock"}, Only: []string{"load-balancer"}}
		_, err := Reset(t.Context(), &app.App{Ports: p}, in, func(string) {}, func(e workflow.Event) { l.Events = append(l.Events, e) })
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if b.Active("keepalived.service") || b.Active("hactl-lb-sync.service") || b.Text(t, apptest.KeepalivedFile)+b.Text(t, apptest.SyncFile)+b.Text(t, apptest.FollowerConf) != "" {
			t.Error("the node may still hold the address")
		}
		if !b.Active("haproxy.service") || b.Text(t, apptest.HaproxyFile) != edited {
			t.Error("a file that somebody changed is gone")
		}
	})
}

// The unit on a control plane keeps both programs right: the servers of
// HAProxy and, where the control planes name each other, the peers of
// Keepalived. Its command is the one that the phase has written.
func TestBalancingFollows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := apptest.NewBalanced(apptest.NewWorld(t), "10.0.0.11")
		in := apptest.BalancedInput()
		in.Config.Cluster.LoadBalancer.Unicast = true
		b.MustInit(in)
		if text := b.Text(t, apptest.KeepalivedFile); strings.Contains(text, "unicast") {
			t.Errorf("there is nobody to talk to yet:\n%s", text)
		}
		priority := lineWith(b.Text(t, apptest.KeepalivedFile), "priority")
		if unit := b.Text(t, apptest.SyncFile); !strings.Contains(unit, "--own-server=cp-1=10.0.0.11:6443 \\\n  --unicast\n") {
			t.Errorf("the unit does not say whose it is:\n%s", unit)
		}
		sync := func() bool {
			t.Helper()
			in := lb.SyncInput{Once: true, Input: lb.Input{
				Program: "haproxy", BindPort: 8443, Check: "readyz", Kubeconfig: apptest.FollowerConf,
				VirtualIP: "10.0.0.100/24", RouterID: 51, OwnServer: "cp-1=10.0.0.11:6443", Unicast: true,
			}}
			r, err := lb.Sync(t.Context(), &app.App{Ports: b.With(b.Ports())}, in, func(workflow.Event) {})
			if err != nil {
				t.Fatal(app.Explain(err))
			}
			return r.Changed
		}
		// Another hactl is at work, and ends.
		release, err := b.Lock(t.Context(), "hactl join")
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(20*time.Second, func() { _ = release() })
		for _, c := range []struct {
			reason  string
			servers []string
			changed bool
		}{
			{"alone", []string{"10.0.0.11"}, false},
			{"two join", []string{"10.0.0.11", "10.0.0.12", "10.0.0.13"}, true},
			{"nothing happens", []string{"10.0.0.11", "10.0.0.12", "10.0.0.13"}, false},
			{"one leaves", []string{"10.0.0.11", "10.0.0.13"}, true},
			{"this node's API server is down, and stays listed", []string{"10.0.0.13"}, false},
		} {
			apptest.SetServers(t, b.API, c.servers...)
			if got := sync(); got != c.changed {
				t.Errorf("%s: changed: %v", c.reason, got)
			}
			var servers []string
			for _, s := range lbfiles.Servers([]byte(b.Text(t, apptest.HaproxyFile))) {
				servers = append(servers, s.Address.Addr().String())
			}
			withOwn := slices.Compact(append([]string{"10.0.0.11"}, c.servers...))
			if diff := cmp.Diff(withOwn, servers); diff != "" {
				t.Errorf("%s: servers -want +got\n%s", c.reason, diff)
			}
			text := b.Text(t, apptest.KeepalivedFile)
			// One whose API server is down may still have its Keepalived, which would take the
			// address as well if it heard nothing from this one.
			for _, a := range []string{"10.0.0.12", "10.0.0.13"} {
				if is := strings.Contains(text, "\n        "+a+"\n"); is == (c.reason == "alone") {
					t.Errorf("%s: %s is a peer: %v", c.reason, a, is)
				}
			}
			if !lbfiles.OfNode([]byte(text)) || lineWith(text, "priority") != priority {
				t.Errorf("%s: Keepalived has become another:\n%s", c.reason, text)
			}
		}
	})
}

func lineWith(text, word string) string {
	for line := range strings.Lines(text) {
		if strings.Contains(line, word) && !strings.Contains(line, "#") {
			return line
		}
	}
	return ""
}
