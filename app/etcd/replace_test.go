package etcd

import (
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/replacement"
)

// TestEtcdReplace replaces the first member of an etcd on hosts, which knows no other one.
func TestEtcdReplace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewEtcdWorld(t)
		m := w.Host("etcd-1", "10.0.0.31")
		if _, err := Run(m, HostInput{}); err != nil {
			t.Fatal(err)
		}
		replace := func(in ReplaceInput) (*ReplaceResult, error) {
			return Replace(t.Context(), &app.App{Ports: m.Ports()}, in, func(string) {}, func(workflow.Event) {})
		}
		in := ReplaceInput{Member: "etcd-1", Endpoints: []string{"10.0.0.32"}}
		refused := func(in ReplaceInput, code faults.Code, says string) {
			t.Helper()
			before := m.Snapshot()
			if x := app.Explain(errOf(replace(in))); x.Code != code || !strings.Contains(x.What, says) || len(x.Fix) == 0 {
				t.Errorf("want %q, got %+v", says, x)
			}
			if diff := cmp.Diff(before, m.Snapshot()); diff != "" {
				t.Errorf("%s: -before +after\n%s", says, diff)
			}
		}
		refused(in, faults.CodeUnsafe, "no other member of etcd has the data")
		for i, name := range []string{"etcd-2", "etcd-3"} {
			w.Etcd.Join(name, []string{"https://10.0.0.32:2380", "https://10.0.0.33:2380"}[i])
			time.Sleep(10 * time.Second) // of the bubble: the members are connected
		}
		refused(in, faults.CodeUnsafe, "etcd member etcd-1 works")
		refused(ReplaceInput{Member: "etcd-1"}, faults.CodeUsage, "this machine knows no other member")
		refused(ReplaceInput{Member: "etcd-2"}, faults.CodeUsage, `the etcd member of this machine is "etcd-1"`)

		if err := w.Etcd.Kill("etcd-1"); err != nil {
			t.Fatal(err)
		}
		m.File(config.DefaultEtcdDir+"/member/snap/db", "damaged", 0o600)
		m.File(etcdmember.UnitFile, strings.Replace(string(m.Read(etcdmember.UnitFile)),
			"  --data-dir", "  --wal-dir=/srv/log/wal \\\n  --data-dir", 1), 0o644)
		m.File("/srv/log/wal/0.wal", string(etcdtest.LogHead(7, 8)), 0o600)
		in.DryRun = true
		before := m.Snapshot()
		if r, err := replace(in); err != nil || r.DryRun == nil {
			t.Errorf("dry run: %+v, %v", r, app.Explain(err))
		}
		if diff := cmp.Diff(before, m.Snapshot()); diff != "" {
			t.Errorf("dry run: -before +after\n%s", diff)
		}
		in.DryRun = false
		r, err := replace(in)
		if err != nil {
			t.Fatal(app.Explain(err))
		}
		if got := string(m.Read(r.Backup + "/member/snap/db")); got != "damaged" {
			t.Errorf("the old data is %q", got)
		}
		if log := "/srv/log/" + path.Base(r.Backup) + "-log/0.wal"; !nodefiles.Any(t.Context(), m.World.Host, log) {
			t.Errorf("%s is not there", log)
		}
		list, err := w.Etcd.Members(t.Context())
		if err != nil || len(list) != 3 || list[0].Name != "etcd-1" || list[0].Learner {
			t.Errorf("members: %+v, %v", list, err)
		}
		if unit := string(m.Read(etcdmember.UnitFile)); !strings.Contains(unit, "--initial-cluster-state=existing") ||
			strings.Count(unit, "https://10.0.0.3") < 3 {
			t.Errorf("the unit:\n%s", unit)
		}
		if nodefiles.Any(t.Context(), m.World.Host, "/etc/systemd/system/"+state.BeforeReplacementPrefix+etcdmember.UnitName) {
			t.Error("the copy of the unit is left")
		}
		if err := w.Etcd.Kill("etcd-2"); err != nil {
			t.Fatal(err)
		}
		in.Force = true
		refused(in, faults.CodeUnsafe, "etcd cannot replace a member now: 1 of the 2 others answer")
	})
}

// TestReplaceBusy: a control plane waits for its turn even if the other API servers are slow.
func TestReplaceBusy(t *testing.T) {
	apptest.ThreeNodes(t, func(t *testing.T, c *apptest.Trio) {
		m := app.NewMachine(apptest.Busy(c.Ports()), false)
		defer m.Close()
		task := &replacement.Task{}
		task.Name = "cp-1"
		if otherServers(t.Context(), m, task); task.Turn.API == nil {
			t.Error("the member would be replaced without a turn")
		}
	})
}
