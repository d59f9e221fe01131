package etcd

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"go.etcd.io/bbolt"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// answering is the running members: one cluster, or the error of several.
type answering struct {
	sides []etcd.Report
	// databases has the copies that members give, by their client URLs.
	databases map[string][]byte
}

func (a answering) Error() string                { return etcd.ErrClusters.Error() }
func (a answering) Unwrap() error                { return etcd.ErrClusters }
func (a answering) Sides() []etcd.Report         { return a.sides }
func (a answering) Histories() []history.History { return make([]history.History, len(a.sides)) }

func (a answering) Health(context.Context) (etcd.Report, error) {
	switch len(a.sides) {
	case 0:
		return etcd.Report{}, etcd.ErrUnreachable
	case 1:
		return a.sides[0], nil
	}
	return etcd.Report{}, a
}

func (a answering) Snapshot(_ context.Context, url string, w io.Writer) error {
	if a.databases[url] == nil {
		return etcd.ErrUnreachable
	}
	_, err := w.Write(a.databases[url])
	return err
}

func clusterOf(id uint64, members ...etcd.Member) etcd.Report {
	r := etcd.Report{ClusterID: id}
	for _, m := range members {
		r.Members = append(r.Members, etcd.MemberHealth{Member: m, Version: "3.7.0"})
	}
	return r
}

// ownMember is an etcd host with real data, which etcd's libraries read past the machine in memory.
type ownMember struct {
	etcd.Owner
	dir string
	// database is a copy of its database, and keys is how many that has.
	database []byte
	keys     int
}

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(app.Explain(err))
	}
}

func newOwnMember(t *testing.T) (m ownMember) {
	m.dir = filepath.Join(t.TempDir(), "etcd")
	db, err := os.Create(filepath.Join(t.TempDir(), "db"))
	succeed(t, err)
	defer db.Close()
	apptest.Cluster(t, func(t *testing.T, w *apptest.World) { succeed(t, w.Store("3.7.0").Snapshot(t.Context(), "", db)) })
	m.database, err = os.ReadFile(db.Name())
	succeed(t, err)
	_, m.keys, err = database.Inspect(db)
	succeed(t, err)
	succeed(t, database.Restore(db, "etcd-1", "https://10.0.0.31:2380", database.Dirs{Data: m.dir}))
	log, err := os.Open(m.dir + "/member/wal/0000000000000000-0000000000000000.wal")
	succeed(t, err)
	defer log.Close()
	head, err := io.ReadAll(io.LimitReader(log, etcd.OwnerHead))
	succeed(t, err)
	m.Owner, err = etcd.ReadOwner(head)
	succeed(t, err)
	return m
}

func (m ownMember) machine(t *testing.T) *apptest.World {
	w := apptest.NewWorld(t)
	w.File(etcdmember.UnitFile, "# Written by hactl etcd. What is to differ: systemctl edit hactl-etcd.service\n[Service]\n"+
		"ExecStart=/usr/bin/etcd --name=etcd-1 --advertise-client-urls=https://10.0.0.31:2379 --trusted-ca-file=/srv/pki/etcd/ca.crt --data-dir="+m.dir+"\n", 0o644)
	w.File(m.dir+"/member/wal/0.wal", string(etcdtest.LogHead(m.Member, m.Cluster)), 0o600)
	return w
}

// hold locks the database, as a running etcd does.
func (m ownMember) hold(t *testing.T) {
	db, err := bbolt.Open(m.dir+"/member/snap/db", 0o600, nil)
	succeed(t, err)
	t.Cleanup(func() { succeed(t, db.Close()) })
}

func saveOwn(w *apptest.World, running answering) (*SnapshotSaveResult, error) {
	p := w.Ports()
	p.DialSource = func(context.Context, host.Files, etcd.Credentials, []string) (snapshot.Source, func() error, error) {
		return running, func() error { return nil }, nil
	}
	return SnapshotSave(w.T.Context(), &app.App{Ports: p}, SnapshotSaveInput{File: "/saved", Plain: true, OwnMember: true}, apptest.Silent)
}

func TestSaveOwnMember(t *testing.T) {
	m := newOwnMember(t)
	own := etcd.Member{ID: m.Member, Name: "etcd-1", ClientURLs: []string{"https://10.0.0.31:2379"}}
	second := etcd.Member{ID: 2, Name: "etcd-2", ClientURLs: []string{"https://10.0.0.32:2379"}}
	twin := etcd.Member{ID: m.Member, Name: "etcd-2", ClientURLs: second.ClientURLs}
	others, both := clusterOf(7, second), map[string][]byte{own.ClientURLs[0]: m.database, second.ClientURLs[0]: m.database}
	for name, c := range map[string]struct {
		reason        string
		sides         []etcd.Report
		runs, isSaved bool
	}{
		"Stopped":          {"its files have the data", nil, false, true},
		"StoppedInASplit":  {"the other side has other data", []etcd.Report{others}, false, true},
		"RunningInASplit":  {"its own side answers", []etcd.Report{others, clusterOf(m.Cluster, own)}, true, true},
		"RunningWithATwin": {"restores by hand have the same IDs", []etcd.Report{clusterOf(m.Cluster, twin), clusterOf(m.Cluster, own)}, true, true},
		"NoQuorum":         {"a member that starts without one serves no client", nil, true, false},
		"OnlyOthersAnswer": {"their data must not pass for its own", []etcd.Report{others}, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			if c.runs {
				m.hold(t)
			}
			synctest.Test(t, func(t *testing.T) {
				w := m.machine(t)
				r, err := saveOwn(w, answering{c.sides, both})
				if _, missing := w.Host.Stat(t.Context(), "/saved"); (err == nil) != c.isSaved || (missing == nil) != c.isSaved {
					t.Fatalf("%s: %v; the file: %v", c.reason, err, missing)
				}
				if !c.isSaved {
					return
				}
				if r.Member != "etcd-1" || r.ClusterID != fmt.Sprintf("%x", m.Cluster) || r.Keys < m.keys { // etcdutl adds a key
					t.Errorf("%s: saved %+v, want the cluster %x with its %d keys", c.reason, r, m.Cluster, m.keys)
				}
			})
		})
	}
}

func TestSaveOwnMemberRefused(t *testing.T) {
	m := ownMember{Owner: etcd.Owner{Cluster: 8, Member: 1}, dir: t.TempDir()}
	withoutData, client := m.machine(t), apptest.NewWorld(t)
	withoutData.Gone(m.dir + "/member/wal/0.wal")
	client.File("/etc/kubernetes/manifests/kube-apiserver.yaml", apptest.SnapshotServer+
		"    - --etcd-servers=https://10.0.0.31:2379\n    - --etcd-cafile=/srv/ca.crt\n    - --etcd-certfile=/srv/client.crt\n    - --etcd-keyfile=/srv/client.key\n", 0o600)
	for name, w := range map[string]*apptest.World{"WithoutData": withoutData, "ExternalEtcd": client} {
		_, err := saveOwn(w, answering{})
		if x := app.Explain(err); x.Code != faults.CodeUsage || !strings.Contains(x.What, "no member of etcd with data") {
			t.Errorf("%s: %+v", name, x)
		}
	}
	client.File(etcdmember.UnitFile, "[Service]\n", 0o644)
	_, err := node{own: &m.Owner}.ownSource(t.Context(), app.NewMachine(client.Ports(), false))
	if x := app.Explain(err); !strings.Contains(x.What, etcdmember.UnitName) {
		t.Errorf("with a foreign unit: %+v", x)
	}
}

func TestSnapshotRecordsAMissingQuorum(t *testing.T) {
	m := newOwnMember(t)
	m.hold(t)
	own := etcd.Member{ID: m.Member, Name: "etcd-1", ClientURLs: []string{"https://10.0.0.31:2379"}}
	for _, isCutOff := range []bool{false, true} {
		side := clusterOf(m.Cluster, own, etcd.Member{ID: 2, Name: "etcd-2"})
		if isCutOff {
			side.Members[1].Err = etcd.ErrUnreachable
		}
		synctest.Test(t, func(t *testing.T) {
			r, err := saveOwn(m.machine(t), answering{[]etcd.Report{side}, map[string][]byte{own.ClientURLs[0]: m.database}})
			if err != nil || r.WithoutQuorum != isCutOff {
				t.Errorf("cut off: %t; saved %+v, %v", isCutOff, r, err)
			}
		})
	}
}
