package etcd

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
)

// Run is Init, or Join with endpoints. The interface of world has the
// address 10.0.0.11 only, which is not what is tested here.
func Run(m *apptest.EtcdMachine, in HostInput) (*HostResult, error) {
	list := InitPhases()
	if len(in.Endpoints) > 0 {
		list = JoinPhases()
	}
	in.Ignore = []string{"AdvertiseAddress"}
	return makeHost(m.T.Context(), &app.App{Ports: m.Ports()}, list, in, func(string) {}, func(workflow.Event) {})
}

func removeMember(m *apptest.EtcdMachine, in RemoveInput) (*RemoveResult, error) {
	return Remove(m.T.Context(), &app.App{Ports: m.Ports()}, in, func(string) {}, func(workflow.Event) {})
}

// carry copies a directory from one host to another, as scp would.
func carry(m *apptest.EtcdMachine, to *apptest.EtcdMachine, dir, into string) {
	m.T.Helper()
	for file := range m.Snapshot() {
		name, ok := strings.CutPrefix(file, dir+"/")
		if info, err := m.World.Host.Stat(m.T.Context(), file); ok && err == nil && info.Mode.IsRegular() {
			to.File(path.Join(into, name), string(m.Read(file)), 0o600)
		}
	}
}

func TestEtcdHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewEtcdWorld(t)
		first, second := w.Host("etcd-1", "10.0.0.31"), w.Host("etcd-2", "10.0.0.32")
		if r, err := Run(first, HostInput{}); err != nil || r.Voters != 1 || r.Runtime != "systemd" {
			t.Fatalf("init: %+v, %v", r, err)
		}
		before := first.Snapshot()
		if _, err := Run(first, HostInput{}); err != nil {
			t.Errorf("init again: %v", err)
		}
		if diff := cmp.Diff(before, first.Snapshot()); diff != "" {
			t.Errorf("init again: -before +after\n%s", diff)
		}

		join := HostInput{Endpoints: []string{"10.0.0.31"}}
		if x := app.Explain(errOf(Run(second, join))); !strings.Contains(strings.Join(x.Fix.Texts(), "\n"), "--for-member etcd-2=10.0.0.32") {
			t.Errorf("without certificates: %+v", x)
		}
		export := ExportInput{Directory: "/root/etcd-2", Member: "etcd-2=10.0.0.32"}
		r, err := Export(t.Context(), &app.App{Ports: first.Ports()}, export, func(workflow.Event) {})
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff([]string{
			"etcd/ca.crt", "etcd/server.crt", "etcd/server.key", "etcd/peer.crt", "etcd/peer.key",
			"etcd/healthcheck-client.crt", "etcd/healthcheck-client.key",
		}, r.Files); diff != "" {
			t.Errorf("exported: -want +got\n%s", diff)
		}
		if _, err := Export(t.Context(), &app.App{Ports: first.Ports()}, export, func(workflow.Event) {}); app.Explain(err).Code != faults.CodeUnsafe {
			t.Errorf("exported twice into one directory: %v", err)
		}
		carry(first, second, "/root/etcd-2", apptest.PKIDir)
		if r, err := Run(second, join); err != nil || r.Voters != 2 || r.Before != 1 {
			t.Fatalf("join: %+v, %v", r, err)
		}
		if _, err := second.World.Host.Stat(t.Context(), apptest.PKIDir+"/etcd/ca.key"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the key of the CA is on the second host: %v", err)
		}
	})
}

// Keys that others can read are named before etcd starts with them.
func TestEtcdHostExposedKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, l, key := apptest.NewEtcdWorld(t).Host("etcd-1", "10.0.0.31"), &apptest.Log{}, "/etc/kubernetes/pki/etcd/peer.key"
		if _, err := Run(m, HostInput{}); err != nil {
			t.Fatal(err)
		}
		m.File(key, string(m.Read(key)), 0o644)
		_, err := makeHost(t.Context(), &app.App{Ports: m.Ports()}, InitPhases(), HostInput{Ignore: []string{"AdvertiseAddress"}},
			func(string) {}, func(e workflow.Event) { l.Events = append(l.Events, e) })
		if err != nil || !l.Warns("other users can access "+key+": its mode is 0644; run: chmod 600 ") {
			t.Errorf("no warning; %v", err)
		}
	})
}

func errOf[T any](_ T, err error) error { return err }

func TestEtcdDryRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewEtcdWorld(t)
		m := w.Host("etcd-1", "10.0.0.31")
		before := m.Snapshot()
		r, err := Run(m, HostInput{DryRun: true})
		if err != nil || r.DryRun == nil {
			t.Fatalf("%+v, %v", r, err)
		}
		if diff := cmp.Diff(before, m.Snapshot()); diff != "" {
			t.Errorf("the dry run has changed: -before +after\n%s", diff)
		}
		var text bytes.Buffer
		if err := r.Text(&text); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(text.String(), etcdmember.UnitFile) || strings.Contains(text.String(), "PRIVATE KEY") {
			t.Errorf("the dry run tells\n%s", text.String())
		}
	})
}

// TestEtcdJoinDryRun: the member that is added starts when its unit is
// written, and etcd knows of none of it.
func TestEtcdJoinDryRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewEtcdWorld(t)
		first, second := w.Host("etcd-1", "10.0.0.31"), w.Host("etcd-2", "10.0.0.32")
		if _, err := Run(first, HostInput{}); err != nil {
			t.Fatal(err)
		}
		export := ExportInput{Directory: "/root/etcd-2", Member: "etcd-2=10.0.0.32"}
		if _, err := Export(t.Context(), &app.App{Ports: first.Ports()}, export, func(workflow.Event) {}); err != nil {
			t.Fatal(err)
		}
		carry(first, second, "/root/etcd-2", apptest.PKIDir)
		before := second.Snapshot()
		r, err := Run(second, HostInput{Endpoints: []string{"10.0.0.31"}, DryRun: true})
		if err != nil {
			t.Fatal(err)
		}
		var members []report.ObjectChange
		for _, o := range r.DryRun.Objects {
			if o.Kind == "etcd member" {
				members = append(members, o)
			}
		}
		want := []report.ObjectChange{
			{Verb: "add learner", Kind: "etcd member", Name: "https://10.0.0.32:2380"},
			{Verb: "promote", Kind: "etcd member", Name: "etcd-2"},
		}
		if diff := cmp.Diff(want, members); diff != "" {
			t.Errorf("members: -want +got\n%s", diff)
		}
		if diff := cmp.Diff(before, second.Snapshot()); diff != "" {
			t.Errorf("the dry run has changed: -before +after\n%s", diff)
		}
		if list, err := w.Etcd.Members(t.Context()); len(list) != 1 || err != nil {
			t.Errorf("etcd has %d members, %v", len(list), err)
		}
	})
}

func TestEtcdClientExport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewEtcdWorld(t)
		m := w.Host("etcd-1", "10.0.0.31")
		in := ExportInput{Directory: "/root/client"}
		if _, err := Export(t.Context(), &app.App{Ports: m.Ports()}, in, func(workflow.Event) {}); err == nil {
			t.Error("exported from a host without etcd")
		}
		if _, err := Run(m, HostInput{}); err != nil {
			t.Fatal(err)
		}
		r, err := Export(t.Context(), &app.App{Ports: m.Ports()}, in, func(workflow.Event) {})
		if err != nil {
			t.Fatal(err)
		}
		ca, err := certs.ParseCerts(m.Read("/root/client/etcd/ca.crt"))
		if err != nil {
			t.Fatal(err)
		}
		leaf, err := certs.ParseCerts(m.Read("/root/client/apiserver-etcd-client.crt"))
		if err != nil || leaf[0].CheckSignatureFrom(ca[0]) != nil {
			t.Errorf("the client's certificate is not of the CA: %v", err)
		}
		var text bytes.Buffer
		if err := r.Text(&text); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"- https://10.0.0.31:2379", "caFile: " + apptest.PKIDir + "/etcd/ca.crt", "keyFile: " + apptest.PKIDir + "/apiserver-etcd-client.key"} {
			if !strings.Contains(text.String(), want) {
				t.Errorf("the text lacks %q:\n%s", want, text.String())
			}
		}
	})
}

func TestEtcdStatusAndRemove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewEtcdWorld(t)
		m := w.Host("etcd-1", "10.0.0.31")
		if _, err := Run(m, HostInput{}); err != nil {
			t.Fatal(err)
		}
		w.Etcd.MaxLearners(2)
		w.Etcd.Join("etcd-2", "https://10.0.0.32:2380")
		w.Etcd.Join("etcd-3", "https://10.0.0.33:2380")
		if r, err := Status(t.Context(), &app.App{Ports: m.Ports()}, HostInput{}); err != nil || !r.Healthy || r.Tolerance != 1 {
			t.Errorf("three that answer: %+v, %v", r, err)
		}
		alarm := func(list ...string) {
			if err := w.Etcd.Edit("etcd-2", func(m *etcd.MemberHealth) { m.Alarms = list }); err != nil {
				t.Fatal(err)
			}
		}
		alarm("NOSPACE", "CORRUPT")
		r, err := Status(t.Context(), &app.App{Ports: m.Ports()}, HostInput{})
		if err != nil || len(r.Problems) != 2 || !strings.Contains(r.Problems[0], "hactl etcd alarm disarm") || !strings.Contains(r.Problems[1], "on its machine: hactl etcd member replace etcd-2") {
			t.Errorf("alarms: %+v, %v", r, err)
		}
		alarm()
		remove := RemoveInput{Member: "etcd-3"}
		if x := app.Explain(errOf(removeMember(m, remove))); x.Code != faults.CodeUnsafe {
			t.Errorf("one that is alive: %+v", x)
		}
		if err := w.Etcd.Kill("etcd-3"); err != nil {
			t.Fatal(err)
		}
		r, err = Status(t.Context(), &app.App{Ports: m.Ports()}, HostInput{})
		if err != nil || r.Healthy || !strings.Contains(strings.Join(r.Problems, "\n"), "hactl etcd remove etcd-3") {
			t.Errorf("one of three dead: %+v, %v", r, err)
		}
		for _, found := range []bool{true, false} {
			if r, err := removeMember(m, remove); err != nil || r.Found != found || r.Voters != 2 {
				t.Errorf("remove: %+v, %v, want found %v", r, err, found)
			}
		}
		w.Etcd.Join("etcd-4", "https://10.0.0.34:2380")
		time.Sleep(10 * time.Second)             // of the bubble: the members are connected
		for _, n := range []string{"35", "36"} { // two hosts with one name
			peer := "https://10.0.0." + n + ":2380"
			if _, err := w.Etcd.AddLearner(t.Context(), peer); err != nil {
				t.Fatal(err)
			}
			if err := w.Etcd.Start(peer, "twice"); err != nil {
				t.Fatal(err)
			}
		}
		if r, err := removeMember(m, RemoveInput{Member: "twice", Force: true}); err != nil || !r.Found || r.Voters != 3 {
			t.Errorf("two members with one name: %+v, %v", r, err)
		}
		m.File(config.DefaultEtcdDir+"/member/wal/0.wal", string(etcdtest.LogHead(1, 7)), 0o600)
		if r, err := Status(t.Context(), &app.App{Ports: m.Ports()}, HostInput{}); err != nil || r.Healthy {
			t.Errorf("status of another cluster: %+v, %v", r, err)
		}
		if x := app.Explain(errOf(removeMember(m, RemoveInput{Member: "etcd-4", Force: true}))); x.Code != faults.CodeUnsafe || !strings.Contains(x.What, "same cluster") {
			t.Errorf("removal from another cluster: %+v", x)
		}
		m.File(config.DefaultEtcdDir+"/member/wal/0.wal", string(etcdtest.LogHead(1, etcdtest.MemoryClusterID)), 0o600)
		if err := errors.Join(w.Etcd.Kill("etcd-2"), w.Etcd.Kill("etcd-4")); err != nil {
			t.Fatal(err)
		}
		if x := app.Explain(errOf(removeMember(m, RemoveInput{Member: "10.0.0.31", Force: true}))); x.Code != faults.CodeUnsafe {
			t.Errorf("the last that answers: %+v", x)
		}
	})
}

// A host whose member is removed saves no more snapshots.
func TestEtcdRemoveOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := apptest.NewEtcdWorld(t)
		m, timer := w.Host("etcd-1", "10.0.0.31"), "/etc/systemd/system/hactl-snapshots.timer"
		if _, err := Run(m, HostInput{}); err != nil {
			t.Fatal(err)
		}
		for i := range 3 {
			w.Etcd.Join(fmt.Sprintf("etcd-%d", i+2), fmt.Sprintf("https://10.0.0.%d:2380", i+32))
			time.Sleep(10 * time.Second) // of the bubble: the members are connected
		}
		list, err := w.Etcd.Members(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		m.File(config.DefaultEtcdDir+"/member/wal/0.wal", string(etcdtest.LogHead(list[0].ID, etcdtest.MemoryClusterID)), 0o600)
		m.File(timer, "", 0o644)
		for _, c := range []struct {
			member string
			kept   bool
		}{{"etcd-2", true}, {"etcd-1", false}} {
			_, err := removeMember(m, RemoveInput{Member: c.member, Force: true})
			if kept := nodefiles.Any(t.Context(), m.World.Host, timer); err != nil || kept != c.kept {
				t.Errorf("after the removal of %s: the timer is there: %t, %v", c.member, kept, err)
			}
		}
	})
}
