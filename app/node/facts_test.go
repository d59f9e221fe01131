package node

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/app/token"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/ranges"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/workflow"
)

func facts(t *testing.T, p app.Ports, files ...string) *FactsResult {
	t.Helper()
	f, err := Facts(t.Context(), &app.App{Ports: p}, FactsInput{Files: files})
	must(t, err)
	return f
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(app.Explain(err))
	}
}

func TestFactsOfBareMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		w.File("/proc/uptime", "100.50 7.00\n", 0o444)
		w.File("/proc/1/stat", "1 (a) b) S"+strings.Repeat(" 0", 18)+" 4050 9\n", 0o444)
		w.File("/run/reboot-required", "", 0o644)
		w.File("/etc/default/kubelet", "KUBELET_EXTRA_ARGS=--node-ip=::\n# --node-ip=10.9.9.9\n", 0o644)
		before := w.Snapshot()
		got := facts(t, w.Ports(), "/usr/bin/cp", "/missing")
		want := &FactsResult{
			Hostname: "cp-1", Arch: got.Arch, Addresses: []string{"10.0.0.11"}, Role: nodeinfo.None,
			Networks: []string{"10.0.0.11/24"},
			Routes: []ranges.Route{
				{To: netip.MustParsePrefix("10.0.0.11/32"), Type: ranges.LocalRoute}, {To: netip.MustParsePrefix("10.0.0.0/24")},
			},
			Time: w.Now(), BootTime: w.Now().Add(-time.Minute), RebootRequired: true,
			Files: map[string]string{"/usr/bin/cp": "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"},
			Modes: map[string]string{"/usr/bin/cp": "0755"},

			Resources: nodeinfo.Resources{CPUs: 4, MemoryMiB: 7812},
		}
		if diff := cmp.Diff(want, got, cmpopts.EquateComparable(netip.Prefix{}, netip.Addr{})) + cmp.Diff(before, w.Snapshot()); diff != "" {
			t.Errorf("-want +got\n%s", diff)
		}
		w.File(app.LockPath, "process 71: hactl join\n", 0o600)
		for pid, want := range map[string]string{"71": "hactl join", "710": ""} {
			w.File("/proc/locks", "1: FLOCK  ADVISORY  WRITE "+pid+" 00:19:5 0 EOF\n", 0o444)
			if got := facts(t, w.Ports()).Busy; got != want {
				t.Errorf("while process %s has a lock, busy is %q", pid, got)
			}
		}
	})
}

func TestFactsOfControlPlane(t *testing.T) {
	apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
		made, err := token.Create(t.Context(), &app.App{Ports: w.Ports()}, token.Input{
			Access: apptest.Access(), Join: token.WorkerJoin,
			Tokens: []config.Token{{Usages: []string{"signing", "authentication"}}},
		}, apptest.Silent)
		must(t, err)
		f := facts(t, w.Ports())
		want := []string{"control-plane", "cp-1", "10.0.0.11", "init", "v1.37.1", made.CACertHash}
		got := []string{string(f.Role), f.NodeName, f.Address, f.Journal, f.APIServerVersion, f.CACertHash}
		if !slices.Equal(want, got) || f.CACertHash == "" || f.EtcdCACertHash == "" || f.Unfinished || f.Problems != nil {
			t.Errorf("got %+v, want %q", f, want)
		}
		for file := range w.Snapshot() {
			if strings.HasSuffix(file, ".yaml") || strings.HasSuffix(file, ".conf") || strings.HasSuffix(file, ".crt") {
				w.File(file, "{damaged", 0o600)
			}
		}
		if f := facts(t, w.Ports()); f.Role != nodeinfo.ControlPlane || len(f.Problems) == 0 {
			t.Errorf("with damaged files: %+v", f)
		}
	})
}

func TestFactsOfInterruptedJoin(t *testing.T) {
	inputs := map[nodeinfo.Role]func() bootstrap.JoinInput{nodeinfo.Worker: apptest.Worker, nodeinfo.ControlPlane: apptest.Plane}
	for role, input := range inputs {
		synctest.Test(t, func(t *testing.T) {
			w := apptest.NewJoinWorld(t)
			interrupted := func() *FactsResult {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				_, _, _ = w.Join(ctx, input(), func(e workflow.Event) {
					if e.Phase == "control-plane-prepare" || e.Phase == "kubelet-start" {
						cancel()
					}
				})
				return facts(t, w.Ports())
			}
			if f := interrupted(); f.Role != role || !f.Unfinished {
				t.Errorf("an interrupted %s: %+v", role, f)
			}
			w.MustJoin(input())
			if f := interrupted(); f.Role != role || f.Unfinished || f.CACertHash == "" || f.Etcd.HasData == (role == nodeinfo.Worker) {
				t.Errorf("a %s that has joined: %+v", role, f)
			}
		})
	}
}

func TestANewKernelAsksForAReboot(t *testing.T) {
	for name, c := range map[string]struct {
		kernel              string
		sinceBoot, hasImage bool
		want                bool
	}{
		"Installed":     {"6.12.100+deb13-amd64", true, true, true},
		"NotTheDefault": {"6.12.100+deb13-amd64", false, true, false},
		"Removed":       {"6.12.100+deb13-amd64", true, false, false},
		"Earlier":       {"6.12.9+deb13-amd64", true, true, false},
		"Running":       {"6.12.57+deb13-amd64", true, true, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := apptest.NewWorld(t)
			w.File("/proc/sys/kernel/osrelease", "6.12.57+deb13-amd64\n", 0o444)
			w.File("/proc/uptime", "100.00 7.00\n", 0o444)
			w.File("/lib/modules/"+c.kernel+"/modules.dep", "", 0o644)
			if c.hasImage {
				w.File("/boot/vmlinuz-"+c.kernel, "", 0o644)
			}
			if !c.sinceBoot {
				time.Sleep(time.Hour)
			}
			ports := w.Ports()
			ports.Now = time.Now // the clock of the files
			if got := facts(t, ports).RebootRequired; got != c.want {
				t.Errorf("%s: got %t", name, got)
			}
		})
	}
}

// A recovery resets a node and joins it again, with the facts from before.
func TestFactsOfANodeHaveTheChecksThatItIgnores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewWorld(t)
		w.File("/etc/kubernetes/manifests/kube-apiserver.yaml", apptest.SnapshotServer, 0o600)
		f, err := Facts(t.Context(), &app.App{Ports: w.Ports()}, FactsInput{IgnorePreflight: []string{"Swap"}})
		must(t, err)
		if f.Role == nodeinfo.None || strings.Join(f.Resources.Ignored, ",") != "Swap" {
			t.Errorf("got the role %q, and %q", f.Role, f.Resources.Ignored)
		}
	})
}
