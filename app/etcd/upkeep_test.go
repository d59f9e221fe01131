package etcd

import (
	"bytes"
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/etcdmaintenance"
)

// size is that of the database of cp-1 or etcd-1.
func size(t *testing.T, cluster *etcdtest.Memory) int64 {
	t.Helper()
	r, err := cluster.Health(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return r.Members[0].Size
}

// repaired fills etcd, and wants a dry run to change nothing and a real run to repair it.
func repaired(t *testing.T, p app.Ports, cluster *etcdtest.Memory) {
	t.Helper()
	cluster.Write(etcdtest.Quota)
	a, silent := &app.App{Ports: p}, func(workflow.Event) {}
	for _, dry := range []bool{true, false} {
		in := UpkeepInput{HostInput: HostInput{DryRun: dry}}
		r, err := Disarm(t.Context(), a, in, func(string) {}, silent)
		if err != nil {
			t.Fatalf("dry run %t: %v", dry, app.Explain(err))
		}
		if full := size(t, cluster) >= etcdtest.Quota; full != dry || r.DryRun != dry || r.Repaired == dry {
			t.Errorf("dry run %t: etcd is full: %t; %+v", dry, full, r)
		}
		alarms, err := Alarms(t.Context(), a, HostInput{})
		if err != nil || (len(alarms.Members) == 1) != dry {
			t.Errorf("dry run %t: %+v, %v", dry, alarms, err)
		}
	}
}

// The upkeep of stacked members: those of this control plane's etcd.
func TestUpkeepStacked(t *testing.T) {
	apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
		repaired(t, w.Ports(), w.Etcd)
		a := &app.App{Ports: w.Ports()}
		r, err := MoveLeader(t.Context(), a, UpkeepInput{Choices: etcdmaintenance.Choices{Leader: "cp-3"}}, func(string) {}, func(workflow.Event) {})
		if err != nil || r.Leader != "cp-3" {
			t.Errorf("%+v, %v", r, err)
		}
		list, err := Members(t.Context(), a, HostInput{})
		if err != nil || len(list.Members) != 3 || list.Members[2].Role != "leader" {
			t.Errorf("%+v, %v", list, err)
		}
		w.Burn(2)
		s, err := Status(t.Context(), a, HostInput{})
		if err != nil || !strings.Contains(strings.Join(s.Problems, "\n"), "hactl node remove cp-2") {
			t.Errorf("%+v, %v", s, err)
		}
		before := size(t, w.Etcd)
		_, err = Defrag(t.Context(), a, UpkeepInput{Choices: etcdmaintenance.Choices{Force: true}}, func(string) {}, func(workflow.Event) {})
		if x := app.Explain(err); x.Code != faults.CodeUnsafe ||
			!strings.Contains(strings.Join(x.Fix.Texts(), "\n"), "--allow-outage") || size(t, w.Etcd) != before {
			t.Errorf("with a dead member: %+v", x)
		}
	})
}

func TestMemberNeedsNoDefaultRoute(t *testing.T) {
	withoutRoute := func(p app.Ports) *app.App {
		p.Address = func() (netip.Addr, error) { return netip.Addr{}, errors.New("no default route") }
		return &app.App{Ports: p}
	}
	apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
		if list, err := Members(t.Context(), withoutRoute(w.Ports()), HostInput{}); err != nil || len(list.Members) != 3 {
			t.Errorf("%+v, %v", list, err)
		}
		_, err := Members(t.Context(), withoutRoute(apptest.NewWorld(t).Ports()), HostInput{})
		if x := app.Explain(err); x.Code != faults.CodeUsage || !strings.HasSuffix(x.Fix.Texts()[0], ": --advertise-address") {
			t.Errorf("without a member: %+v", x)
		}
	})
}

// The upkeep of an etcd cluster on hosts of its own, from one of them.
func TestUpkeepHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewEtcdWorld(t)
		m := w.Host("etcd-1", "10.0.0.31")
		if _, err := Run(m, HostInput{}); err != nil {
			t.Fatal(err)
		}
		w.Etcd.Join("etcd-2", "https://10.0.0.32:2380")
		w.Etcd.Join("etcd-3", "https://10.0.0.33:2380")
		repaired(t, m.Ports(), w.Etcd)
	})
}

// The upkeep of an external etcd, from a control plane that uses it.
func TestUpkeepExternal(t *testing.T) {
	apptest.ThreeNodes(t, func(t *testing.T, w *apptest.Trio) {
		w.Gone(config.ManifestsDir + "/etcd.yaml")
		server := config.ManifestsDir + "/kube-apiserver.yaml"
		w.File(server, strings.Replace(string(w.Read(server)), "--etcd-servers=https://127.0.0.1:2379", "--etcd-servers=https://10.0.9.1:2379", 1), 0o600)
		p, dialed := w.Ports(), []string{}
		p.Address = func() (netip.Addr, error) { return netip.Addr{}, errors.New("no default route") }
		p.DialEtcd = nil
		p.DialExternalEtcd = func(_ context.Context, _ host.Files, x *config.ExternalEtcd) (etcd.Cluster, func() error, error) {
			dialed = x.Endpoints
			return w.Etcd, func() error { return nil }, nil
		}
		repaired(t, p, w.Etcd)
		if diff := cmp.Diff([]string{"https://10.0.9.1:2379"}, dialed); diff != "" {
			t.Errorf("dialed: -want +got\n%s", diff)
		}
	})
}

func TestUpkeepWithoutEtcd(t *testing.T) {
	_, err := Defrag(t.Context(), &app.App{Ports: apptest.NewWorld(t).Ports()}, UpkeepInput{}, func(string) {}, func(workflow.Event) {})
	if x := app.Explain(err); x.Code != faults.CodeUsage || len(x.Fix) == 0 {
		t.Errorf("%+v", x)
	}
}

func TestUpkeepText(t *testing.T) {
	r := etcdmaintenance.Result{Repaired: true, Leader: "cp-2", Members: []etcdmaintenance.Sizes{
		{Name: "cp-1", SizeBefore: 58.1e6, Size: 12e6, InUseBefore: 40e6, InUse: 11.8e6},
		{Name: "cp-2", SizeBefore: 12e6, Size: 12e6, InUseBefore: 11.8e6, InUse: 11.8e6},
	}}
	var text bytes.Buffer
	if err := r.Text(&text); err != nil {
		t.Fatal(err)
	}
	want := `
ETCD                  SIZE                  IN USE
cp-1                  58.1 MB → 12.0 MB     40.0 MB → 11.8 MB
cp-2                  12.0 MB               11.8 MB
46.1 MB freed.
cp-2 leads.
etcd accepts writes again.
`
	if diff := cmp.Diff(want, text.String()); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}
