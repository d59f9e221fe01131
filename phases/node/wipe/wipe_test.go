package wipe

import (
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
)

// machine is a host whose removal has begun.
type machine struct {
	Task
	t *testing.T
}

const livingID = 0xc1

func newMachine(t *testing.T, role nodeinfo.Role) *machine {
	record := &Record{Node: "leaving", Role: role, Cluster: Cluster{EtcdID: "c1", Created: time.Now()}}
	return &machine{Task{Host: hosttest.NewMemory(), Record: record}, t}
}

func (m *machine) write(file string, content []byte) {
	if err := m.Host.WriteFile(m.t.Context(), file, content, 0o600); err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) run() error {
	list := []workflow.Phase[Task]{BeginPhase(), Phase()}
	return workflow.Run(m.t.Context(), list, &m.Task, workflow.Options{Notify: func(workflow.Event) {}, Now: time.Now})
}

func (m *machine) mustRun() {
	if err := m.run(); err != nil {
		m.t.Fatal(err)
	}
}

func (m *machine) has(file string) bool { return nodefiles.Any(m.t.Context(), m.Host, file) }

func (m *machine) lists(file string) bool {
	return slices.ContainsFunc(m.Record.Kept(m.t.Context(), m.Host), func(k nodeinfo.Kept) bool { return strings.HasPrefix(file, k.Path) })
}

func TestEachRowOfTheTableIsFollowed(t *testing.T) {
	for _, item := range state.Items() {
		if item.Kind != state.File || item.Holds == 0 {
			continue
		}
		for _, pattern := range item.Patterns {
			m := newMachine(t, nodeinfo.ControlPlane)
			file := strings.ReplaceAll(pattern, "*", "x")
			if !path.IsAbs(file) {
				file = "/etc/kubernetes/pki/" + file
			}
			m.write(file, []byte("content"))
			if last := m.Record.LastCopies(t.Context(), m.Host); item.Holds == state.Secret && len(last) > 0 {
				t.Errorf("%s (%s) would move to another host", file, item.Purpose)
			}
			m.mustRun()
			isKept := item.Holds == state.LastCopy || item.Holds == state.OldData
			if m.has(file) == (item.Holds == state.Secret) || m.lists(file) != isKept {
				t.Errorf("%s (%s): exists %t, listed %t", file, item.Purpose, m.has(file), m.lists(file))
			}
		}
	}
}

func TestOnlyOutdatedDataIsDeleted(t *testing.T) {
	living, other, damaged := etcdtest.LogHead(1, livingID), etcdtest.LogHead(1, livingID+1), []byte("damaged")
	const wal = "/member/wal/0.wal"
	for _, c := range []struct {
		reason, file     string
		content          []byte
		isOlder, deleted bool
	}{
		{reason: "the member's own", file: "/var/lib/etcd-backup-removed-20000101-000000" + wal, content: living, deleted: true},
		{reason: "its own, damaged", file: "/var/lib/etcd/backup-removed-abc" + wal, content: damaged, deleted: true},
		{reason: "an etcd host's own", file: "/var/lib/etcd/backup-removed-abc/wal/0.wal", content: living, deleted: true},
		{reason: "an etcd host's, but a recovery has followed", file: "/var/lib/etcd/backup-removed-abc/wal/0.wal", content: other},
		{reason: "its own, in another directory", file: "/data/etcd-backup-removed-20000101-000000" + wal, content: living, deleted: true},
		{reason: "its own, but a recovery has followed", file: "/var/lib/etcd/backup-removed-abc" + wal, content: other},
		{reason: "of a replaced member", file: "/var/lib/etcd/backup-20000101-000000" + wal, content: living, deleted: true},
		{reason: "of a member that has moved out", file: "/var/lib/etcd-member.old-20000101-000000/wal/0.wal", content: living, deleted: true},
		{reason: "given up by a recovery", file: "/var/lib/etcd/backup-20000101-000000" + wal, content: other},
		{reason: "of unknown origin", file: "/var/lib/etcd/backup-20000101-000000" + wal, content: damaged},
		{reason: "of an earlier cluster", file: "/var/lib/etcd-backup-20000101-000000" + wal, content: living, isOlder: true},
		{reason: "the user's backup", file: "/var/lib/etcd-backup-monday" + wal, content: living},
		{reason: "migrated to etcd", file: "/var/lib/kine-backup-20000101-000000/state.db", content: damaged, deleted: true},
		{reason: "migrated by an earlier cluster", file: "/var/lib/kine-backup-20000101-000000/state.db", content: damaged, isOlder: true},
		{reason: "given up before a migration", file: "/var/lib/kine-backup-20000101-000000/backup-19990101-000000/state.db", content: damaged},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t, nodeinfo.ControlPlane)
			m.Record.Data = "/data/etcd"
			m.write(c.file, c.content)
			if c.isOlder {
				m.Record.Cluster.Created = time.Now().Add(time.Minute)
			}
			m.mustRun()
			if m.has(c.file) == c.deleted || m.lists(c.file) == c.deleted {
				t.Errorf("data that is %s: exists %t, listed %t", c.reason, m.has(c.file), m.lists(c.file))
			}
		})
	}
}

func TestOnlyRetiredKeysStay(t *testing.T) {
	m := newMachine(t, nodeinfo.ControlPlane)
	inUse, retired, replaced := atrest.NewKey(), atrest.NewKey(), atrest.NewKey()
	m.Record.KeysInUse = []string{inUse.Name()}
	m.write(atrest.SavedDir+"/1-"+atrest.FileName, atrest.NewKeyring(inUse).Encode())
	m.write(atrest.SavedDir+"/2-"+atrest.HistoryName, atrest.NewKeyring(inUse, retired).Encode())
	m.write("/etc/kubernetes/tmp/hactl-before-repair-1/etc/kubernetes/pki/"+atrest.FileName, atrest.NewKeyring(replaced).Encode())
	if last := m.Record.LastCopies(t.Context(), m.Host); len(last) != 2 {
		t.Errorf("the last copies are %v", last)
	}
	m.mustRun()
	var left []string
	for _, f := range filesIn(t.Context(), m.Host, "/") {
		ring, err := atrest.Read(t.Context(), m.Host, f.path)
		if err != nil {
			t.Fatal(err)
		}
		left = append(left, ring.Names()...)
	}
	slices.Sort(left)
	if diff := cmp.Diff(atrest.NewKeyring(retired, replaced).Names(), left); diff != "" {
		t.Errorf("keys: -want +got\n%s", diff)
	}
}

func TestUsersFilesStay(t *testing.T) {
	m := newMachine(t, nodeinfo.ControlPlane)
	const key, settings = "/etc/kubernetes/pki/apiserver-etcd-client.key", "/etc/hactl/join.yaml"
	m.Record.Copies = []string{key}
	m.Record.Spared = []string{key, settings}
	m.write(key, []byte("key"))
	m.write(settings, []byte("settings"))
	m.mustRun()
	if !m.has(key) || !m.has(settings) {
		t.Errorf("deleted %q", m.Deleted)
	}
}

func TestHostInServiceIsRefused(t *testing.T) {
	for file, role := range map[string]nodeinfo.Role{
		"/etc/kubernetes/manifests/kube-apiserver.yaml": nodeinfo.ControlPlane,
		"/etc/kubernetes/kubelet.conf":                  nodeinfo.ControlPlane,
		"/etc/systemd/system/hactl-etcd.service":        nodeinfo.EtcdHost,
	} {
		m := newMachine(t, role)
		m.write(file, []byte("content"))
		m.write("/var/lib/hactl/uploads/1", []byte("content"))
		if err := m.run(); err == nil || len(m.Deleted) > 0 {
			t.Errorf("with %s: deleted %q, error %v", file, m.Deleted, err)
		}
	}
}

func TestKeysThatHaveMovedDoNotComeBack(t *testing.T) {
	m := newMachine(t, nodeinfo.ControlPlane)
	m.write("/etc/kubernetes/tmp/hactl-before-repair-1/etc/kubernetes/pki/"+atrest.FileName, atrest.NewKeyring(atrest.NewKey()).Encode())
	if err := BeginPhase().Apply(t.Context(), &m.Task); err != nil {
		t.Fatal(err)
	}
	record, err := Read(t.Context(), m.Host)
	if err != nil {
		t.Fatal(err)
	}
	m.Record = record
	last := record.LastCopies(t.Context(), m.Host)
	if len(last) != 1 || m.Host.Remove(t.Context(), last[0].Path) != nil {
		t.Fatalf("the last copies are %v", last)
	}
	if err := Phase().Apply(t.Context(), &m.Task); err != nil {
		t.Fatal(err)
	}
	if left := filesIn(t.Context(), m.Host, "/"); len(left) > 0 {
		t.Errorf("%s is left", left[0].path)
	}
}

func TestEditedKeyFileInABackupStays(t *testing.T) {
	m := newMachine(t, nodeinfo.ControlPlane)
	edited := append(atrest.NewKeyring(atrest.NewKey()).Encode(), "  - aescbc: {keys: [{name: mine, secret: c2VjcmV0}]}\n"...)
	m.write("/etc/kubernetes/tmp/hactl-before-repair-1/etc/kubernetes/pki/"+atrest.FileName, edited)
	m.mustRun()
	left := filesIn(t.Context(), m.Host, "/")
	if len(left) != 1 || !m.lists(left[0].path) {
		t.Fatalf("these are left: %v", left)
	}
	if content, err := m.Host.ReadFile(t.Context(), left[0].path); err != nil || !slices.Equal(content, edited) {
		t.Errorf("%s has other content, %v", left[0].path, err)
	}
}
