package recover

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
)

// TestRestoreHost: a snapshot of an etcd that has hosts of its own makes another machine an etcd
// host, in a dry run. It is refused where that would do harm.
func TestRestoreHost(t *testing.T) {
	var good, keyless, newer []byte
	synctest.Test(t, func(t *testing.T) {
		cluster := apptest.NewWorld(t)
		if _, _, err := cluster.Init(t.Context(), apptest.Input(), nil); err != nil {
			t.Fatal(err)
		}
		first := apptest.NewEtcdWorld(t).Host("etcd-1", "10.0.0.31")
		if _, err := etcd.Init(t.Context(), &app.App{Ports: first.Ports()}, etcd.HostInput{SANs: []string{"etcd.example.com"}, Ignore: []string{"AdvertiseAddress"}}, func(string) {}, apptest.Silent); err != nil {
			t.Fatal(err)
		}
		files, err := etcd.ClusterFiles(t.Context(), app.NewMachine(first.Ports(), false), config.DefaultCertsDir)
		if err != nil {
			t.Fatal(err)
		}
		good, newer = archiveWith(cluster, files, "3.7.0", nil), archiveWith(cluster, files, "3.8.0", nil)
		delete(files, apptest.PKIDir+"/etcd/ca.key") // as etcd-2 saves it
		keyless = archiveWith(cluster, files, "3.7.0", nil)
	})
	for name, c := range map[string]struct {
		data   []byte
		change func(*apptest.EtcdMachine, *RestoreInput)
		says   string
		code   faults.Code // 0 for a dry run that ends well
	}{
		"Good":    {data: good, says: "(etcd-1 at https://10.0.0.31:2380) must be off or empty"},
		"Keyless": {data: keyless, says: "the API servers will need new credentials"},
		"Newer":   {data: newer, says: "the snapshot is of etcd 3.8.0", code: faults.CodeUnsafe},
		"Endpoint": {data: good, change: func(_ *apptest.EtcdMachine, in *RestoreInput) { in.Config.Cluster.ControlPlaneEndpoint.Host = "lb" },
			says: "do not have a control-plane endpoint", code: faults.CodeUsage},
		"Data": {data: good, change: func(m *apptest.EtcdMachine, _ *RestoreInput) { m.File("/var/lib/etcd/member/wal/0.wal", "", 0o600) },
			says: "the data of a cluster", code: faults.CodeUnsafe},
		"OtherCA": {data: good, change: func(m *apptest.EtcdMachine, _ *RestoreInput) { m.File(apptest.PKIDir+"/etcd/ca.crt", "another", 0o600) },
			says: "not those of the cluster", code: faults.CodeUnsafe},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := apptest.NewEtcdWorld(t).Host("etcd-2", "10.0.0.32")
				m.File("/saved", string(c.data), 0o600)
				in := RestoreInput{File: "/saved", Config: config.NewInit()}
				in.DryRun, in.Config.Node.IgnorePreflight = true, []string{"AdvertiseAddress"}
				if c.change != nil {
					c.change(m, &in)
				}
				before := m.Snapshot()
				r, err := Restore(t.Context(), &app.App{Ports: m.Ports()}, in, func(string) {}, apptest.Silent)
				if diff := cmp.Diff(before, m.Snapshot()); diff != "" {
					t.Errorf("something has changed: -before +after\n%s", diff)
				}
				if c.code != 0 {
					if x := app.Explain(err); x.Code != c.code || !strings.Contains(x.What, c.says) || len(x.Fix) == 0 {
						t.Errorf("got %+v, want code %d and %q", x, c.code, c.says)
					}
					return
				}
				var out strings.Builder
				if err != nil || r.Text(&out) != nil || !strings.Contains(out.String(), c.says) {
					t.Fatalf("%v\n%s", app.Explain(err), &out)
				}
				for _, change := range r.(*RestoredHostResult).DryRun.Machine {
					if strings.HasSuffix(change.Target, "server.crt") && !strings.Contains(change.Content, "etcd.example.com") {
						t.Errorf("the certificate of the new host:\n%s", change.Content)
					}
				}
			})
		})
	}
}
