package recover

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"path"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/apptest"
	appetcd "github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/etcd/datadir"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// oldID is that of a site's cluster. New data gets the IDs after it, and snapshots are of the cluster 1.
	oldID   = 0xa0
	logFile = "/member/wal/0.wal"
	// originFile says what the data was made from.
	originFile = "/member/origin"
	savedFile  = "/saved"
)

var errBroken = errors.New("broken")

// site is a machine with one of three members of etcd, of which the other two are lost. As with etcd, new data has a
// new cluster ID and one member, and that member answers only while its service runs.
type site struct {
	*apptest.World
	apptest.Log
	base          app.Ports
	name, address string
	store         etcdtest.MemoryStore
	// othersAnswer says whether the other members of the old cluster do.
	othersAnswer func() bool
	// spoil changes new data, or fails to make it.
	spoil func(dir string) error
	// unreadable is a part of the paths that cannot be looked at.
	unreadable string
	dialErr    error
	lastID     uint64

	mu      sync.Mutex
	running bool
	// atStart has the records that were on the disk when a cluster started first.
	atStart map[string]history.Records
}

func newSite(w *apptest.World, base app.Ports, service string) *site {
	name, _ := base.Hostname()
	address, _ := base.Address()
	s := &site{World: w, base: base, name: name, address: address.String(), lastID: oldID, atStart: map[string]history.Records{}}
	s.othersAnswer, s.spoil = func() bool { return false }, func(string) error { return nil }
	s.store.Answer("own", etcd.Probed{HasLeader: true})
	w.Balancer = func(context.Context) (net.Conn, error) { return nil, apptest.RefusedDial() }
	w.Host.HandleService(service, func(a host.ServiceAction) error {
		if err := w.Change(); err != nil {
			return err
		}
		time.Sleep(time.Second) // the directories of old data are named by the second
		s.follow(a)
		if service == config.KubeletUnit && a == host.RestartService {
			return w.Boot()
		}
		return nil
	})
	return s
}

func (s *site) follow(a host.ServiceAction) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch a {
	case host.StopService:
		s.running = false
	case host.StartService, host.RestartService:
		s.running = true
		id := history.FormatID(s.clusterID())
		if _, hasRun := s.atStart[id]; !hasRun {
			s.atStart[id] = s.records()
		}
	}
}

func (s *site) isRunning() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.running
}

func (s *site) clusterID() uint64 {
	owner, _, _ := membership.ReadOwner(s.T.Context(), s.Host, path.Dir(config.DefaultEtcdDir+logFile))
	if owner == nil {
		return 0
	}
	return owner.Cluster
}

func (s *site) records() history.Records { return history.Read(s.T.Context(), s.Host).Records }

func (s *site) origin() string { return string(s.Read(config.DefaultEtcdDir + originFile)) }

func (s *site) putData(dir string, id uint64, origin string) {
	s.File(dir+logFile, string(etcdtest.LogHead(1, id)), 0o600)
	s.File(dir+originFile, origin, 0o600)
}

func (s *site) app() *app.App {
	p := s.base
	p.Host, p.DataDirs = siteDisk{apptest.Counted{Memory: s.Host, W: s.World}, s}, siteData{s: s}
	p.DialEtcd = func(context.Context, host.Files, string, []string) (etcd.Cluster, func() error, error) {
		if s.dialErr != nil {
			return nil, nil, s.dialErr
		}
		return siteEtcd{etcdtest.NewMemory(s.name, etcd.PeerURL(s.address)), &s.store, s}, func() error { return nil }, nil
	}
	return &app.App{Ports: p}
}

func (s *site) notify(e workflow.Event) { s.Events = append(s.Events, e) }

func (s *site) recover(in Input) error {
	_, err := Recover(s.T.Context(), s.app(), in, func(string) {}, s.notify)
	return err
}

func (s *site) restore(in RestoreInput) error {
	_, err := Restore(s.T.Context(), s.app(), in, func(string) {}, s.notify)
	return err
}

func (s *site) rehearse(in RestoreInput) error {
	_, err := Rehearse(s.T.Context(), s.app(), in, Replaced{}, s.notify)
	return err
}

// with puts a snapshot on the machine, and returns the input that restores it.
func (s *site) with(saved []byte) RestoreInput {
	s.File(savedFile, string(saved), 0o600)
	in := RestoreInput{File: savedFile, Config: config.NewInit()}
	in.Config.Node.IgnorePreflight = []string{"AdvertiseAddress"}
	return in
}

func (s *site) inPlace(saved []byte) RestoreInput {
	in := s.with(saved)
	in.ForceNewCluster = true
	return in
}

func (s *site) must(err error) {
	s.T.Helper()
	if err != nil {
		s.T.Fatal(app.Explain(err))
	}
}

// siteDisk can also die at a rename.
type siteDisk struct {
	apptest.Counted
	s *site
}

func (d siteDisk) Rename(ctx context.Context, from, to string) error {
	if err := d.W.Change(); err != nil {
		return err
	}
	return d.Counted.Rename(ctx, from, to)
}

func (d siteDisk) Stat(ctx context.Context, name string) (host.Info, error) {
	if d.s.unreadable != "" && strings.Contains(name, d.s.unreadable) {
		return host.Info{}, fs.ErrPermission
	}
	return d.Counted.Stat(ctx, name)
}

type siteEtcd struct {
	etcd.Cluster
	history.Store
	s *site
}

func (e siteEtcd) Health(context.Context) (etcd.Report, error) {
	member := func(id uint64, name, address string, answers bool) etcd.MemberHealth {
		m := etcd.Member{ID: id, Name: name, PeerURLs: []string{etcd.PeerURL(address)}, ClientURLs: []string{etcd.ClientURL(address)}}
		if !answers {
			return etcd.MemberHealth{Member: m, Err: etcd.ErrUnreachable}
		}
		return etcd.MemberHealth{Member: m, Version: "3.7.0", Leader: id == 1}
	}
	s := e.s
	r := etcd.Report{ClusterID: s.clusterID(), Members: []etcd.MemberHealth{member(1, s.name, s.address, s.isRunning())}}
	if r.ClusterID == oldID {
		r.Members = append(r.Members, member(2, "second", "10.0.0.42", s.othersAnswer()), member(3, "third", "10.0.0.43", s.othersAnswer()))
	}
	if _, healthy := r.Voters(); healthy == 0 {
		return etcd.Report{}, etcd.ErrUnreachable
	}
	return r, nil
}

type siteData struct {
	datadir.Port
	s *site
}

func (siteData) Members(string) ([]etcd.Member, error) { return nil, nil }

func (d siteData) Rebuild(_ context.Context, _ database.Dirs, _, _ string, to database.Dirs) error {
	return d.make(to.Data, "member")
}

func (d siteData) Restore(_ datadir.Snapshot, _, _ string, to database.Dirs) error {
	return d.make(to.Data, "snapshot")
}

func (d siteData) make(dir, origin string) error {
	d.s.lastID++
	d.s.putData(dir, d.s.lastID, origin)
	return d.s.spoil(dir)
}

// hosted is an etcd with hosts of its own: the files of its first host, and a snapshot of it.
type hosted struct {
	files map[string][]byte
	saved []byte
}

func newHosted(t *testing.T, version string) (h hosted) {
	synctest.Test(t, func(t *testing.T) {
		m := apptest.NewEtcdWorld(t).Host("etcd-1", "10.0.0.31")
		_, err := appetcd.Init(t.Context(), &app.App{Ports: m.Ports()}, appetcd.HostInput{Ignore: []string{"AdvertiseAddress"}}, func(string) {}, apptest.Silent)
		if err == nil {
			h.files, err = appetcd.ClusterFiles(t.Context(), app.NewMachine(m.Ports(), false), config.DefaultCertsDir)
		}
		if err != nil {
			t.Fatal(err)
		}
		cluster := apptest.NewWorld(t)
		cluster.Must(apptest.Input())
		h.saved = archiveWith(cluster, h.files, version, nil)
	})
	return h
}

func emptyHost(t *testing.T) *site {
	m := apptest.NewEtcdWorld(t).Host("etcd-1", "10.0.0.31")
	return newSite(m.World, m.Ports(), etcdmember.UnitName)
}

// host returns its first host, on which etcd is stopped.
func (h hosted) host(t *testing.T) *site {
	s := emptyHost(t)
	for name, data := range h.files {
		s.File(name, string(data), 0o600)
	}
	s.putData(config.DefaultEtcdDir, oldID, "old")
	return s
}

func emptyNode(t *testing.T) *site {
	w := apptest.NewWorld(t)
	return newSite(w, w.Ports(), config.KubeletUnit)
}

func controlPlane(t *testing.T) *site {
	s := emptyNode(t)
	s.Must(apptest.Input())
	s.putData(config.DefaultEtcdDir, oldID, "old")
	return s
}

func stackedSnapshot(t *testing.T) (saved []byte) {
	apptest.Cluster(t, func(_ *testing.T, w *apptest.World) { saved = archive(w, "3.7.0", nil) })
	return saved
}

// inBubble is a subtest with a clock of its own.
func inBubble(t *testing.T, name string, f func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}
