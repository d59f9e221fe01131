package upgrade

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/workflow"
)

// TestUpgradeDiff: an upgrade changes what depends on the version, and nothing else.
func TestUpgradeDiff(t *testing.T) {
	const manifests = config.ManifestsDir + "/"
	changed := []string{
		manifests + "kube-apiserver.yaml", manifests + "kube-controller-manager.yaml", manifests + "kube-scheduler.yaml",
		nodefiles.JournalPath, "ConfigMap kubeadm-config", "DaemonSet kube-proxy",
	}
	cases := map[string]struct {
		reason   string
		external bool
		from, to string
		emulate  bool
		want     []string
	}{
		"Same":         {"the cluster has it already", false, "v1.37.1", "v1.37.1", false, nil},
		"Patch":        {"etcd and CoreDNS stay", false, "v1.37.1", "v1.37.2", false, changed},
		"ExternalEtcd": {"hactl does not touch it", true, "v1.37.1", "v1.37.2", false, changed},
		"Emulated":     {"the addons stay, too", false, "v1.36.5", "v1.37.1", true, changed[:len(changed)-1]},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := apptest.NewEtcdUser(t)
				var err error
				if c.external {
					s := &etcdtest.MemoryStore{}
					s.Answer("https://10.0.0.31:2379", etcd.Probed{ClusterID: 1, Version: "3.7.0", HasLeader: true, Latency: time.Millisecond})
					err = w.ExternalInit(s, nil)
				} else {
					first := apptest.Input()
					first.Config.Cluster.Version, first.Config.Node.IgnorePreflight = c.from, []string{"KubeletVersion"}
					_, _, err = w.Init(t.Context(), first, nil)
				}
				if err != nil {
					t.Fatal(err)
				}
				in := UpgradeInput{Version: c.to, Emulate: c.emulate, Config: config.UpgradeNode{Etcd: true}}
				r, err := UpgradeDiff(t.Context(), &app.App{Ports: w.Ports()}, in, func(workflow.Event) {})
				if err != nil {
					t.Fatal(err)
				}
				var got []string
				for _, m := range r.DryRun.Machine {
					got = append(got, m.Target)
					if emulates := strings.Contains(m.Diff, "--emulated-version=kube=1.36"); strings.HasPrefix(m.Target, manifests) && emulates != c.emulate {
						t.Errorf("%s: emulates v1.36: %v", m.Target, emulates)
					}
				}
				for _, o := range r.DryRun.Objects {
					got = append(got, o.Kind+" "+o.Name)
				}
				slices.Sort(got)
				if diff := cmp.Diff(c.want, got); diff != "" {
					t.Errorf("%s: -want +got\n%s", c.reason, diff)
				}
			})
		})
	}
}

// A command that begins with the configuration in the cluster shows that it waits for an answer, and
// then says what to do.
func TestUpgradeUnanswered(t *testing.T) {
	apptest.Cluster(t, func(t *testing.T, w *apptest.World) {
		m := app.NewMachine(w.Ports(), false)
		defer m.Close()
		m.API = w.API
		time.Sleep(time.Minute) // the kubelet has started everything
		w.Up.Store(false)
		told := ""
		x := session{m: m, output: eventsOnly(func(e workflow.Event) { told += e.Reason })}
		_, _, err := x.upgradeConfig(t.Context(), UpgradeInput{})
		if err == nil {
			t.Fatal("no error")
		}
		if x := app.Explain(err); x.Code != faults.CodeTimeout || !strings.Contains(x.String(), "crictl ps") {
			t.Errorf("got %s", x)
		}
		if !strings.Contains(told, "waiting until the API server answers") {
			t.Errorf("told %q", told)
		}
	})
}
