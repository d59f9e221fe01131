package app_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"hash/fnv"
	"maps"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/etcdtest"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/etcd/datadir"
)

const (
	etcdDatabase = "/var/lib/etcd/member/snap/db"
	etcdLog      = "/var/lib/etcd/member/wal/0.wal"
	// founderMark is in data that hactl has made for a new cluster, until etcd starts with it.
	founderMark = "/member/founder"
	// The versions of an etcd host, before and after its upgrade.
	firstEtcd, nextEtcd = "3.7.0", "3.7.3"
)

// otherMembers are the names and addresses of the members that run on no simulated machine.
var otherMembers = map[string]string{"etcd-2": "10.0.0.42", "etcd-3": "10.0.0.43"}

// roll is etcd's list of members.
type roll struct {
	// peer is the URL of the machine's member, "" if etcd does not list one.
	peer    string
	learner bool
	// ownsData says that the data on the machine belongs to that member.
	ownsData              bool
	hasOthers, othersLost bool
}

// listed asks no member, so it needs no quorum.
func (w *pairWorld) listed() (own *etcd.Member, others []etcd.Member) {
	all, _ := w.members.Load().Overlay.Members(context.Background())
	for _, m := range all {
		if otherMembers[m.Name] != "" {
			others = append(others, m)
		} else {
			own = &m
		}
	}
	return own, others
}

func logOf(m *etcd.Member) []byte { return etcdtest.LogHead(m.ID, etcdtest.MemoryClusterID) }

func (w *pairWorld) roll() roll {
	own, others := w.listed()
	r := roll{hasOthers: len(others) > 0, othersLost: w.othersLost.Load()}
	if own != nil {
		r.peer, r.learner, r.ownsData = own.PeerURLs[0], own.Learner, bytes.Equal(w.file(etcdLog), logOf(own))
	}
	return r
}

// setRoll replaces the simulated etcd.
func (w *pairWorld) setRoll(r roll) {
	ctx, m := context.Background(), etcdtest.NewMemory("cp-1", r.peer)
	m.Settle(0)
	w.members.Store(m)
	w.othersLost.Store(r.othersLost)
	for _, name := range slices.Sorted(maps.Keys(otherMembers)) {
		if r.hasOthers {
			m.Join(name, etcd.PeerURL(otherMembers[name]))
		}
	}
	if own, _ := w.listed(); r.peer == "" || r.learner {
		succeed(w.T, m.Remove(ctx, own.ID))
	}
	if r.learner {
		succeed(w.T, only(m.AddLearner(ctx, r.peer)))
	}
	if own, _ := w.listed(); r.ownsData {
		w.File(etcdLog, string(logOf(own)), 0o600)
	}
	m.Intercept(func(etcdtest.Method) error {
		w.followProcesses(m)
		return nil
	})
}

// followProcesses lets only those members answer that run. It ignores the errors of members that are not listed.
func (w *pairWorld) followProcesses(m *etcdtest.Memory) {
	for name := range otherMembers {
		if w.othersLost.Load() || name == deadOne && w.hasDeadMember.Load() {
			_ = m.Kill(name)
		}
	}
	r := w.roll()
	if !r.ownsData || !w.runs("etcd") && !w.isActive(etcdUnit) {
		_ = m.Kill("cp-1")
		return
	}
	_ = m.Start(r.peer, "cp-1")
	_ = m.Sync("cp-1")
	if version := w.etcdVersion.Load(); version != nil {
		_ = m.Edit("cp-1", func(h *etcd.MemberHealth) { h.Version = *version })
	}
}

// etcdCanStart judges etcd's command line and its data.
func (w *pairWorld) etcdCanStart(command string) bool {
	switch {
	case !strings.Contains(command, "--listen-peer-urls=https://"+w.address+":"):
		return false
	case w.file(config.DefaultEtcdDir+founderMark) != nil:
		return true
	case w.file(etcdLog) != nil:
		return w.roll().ownsData
	}
	return !joinsOthers(command) || w.roll().learner
}

func joinsOthers(command string) bool {
	return strings.Contains(command, "--initial-cluster-state=existing")
}

// startEtcd gives a starting etcd its data. Without data, it begins an empty cluster unless it is told to join.
func (w *pairWorld) startEtcd(command string) {
	mark, r := config.DefaultEtcdDir+founderMark, roll{peer: etcd.PeerURL(w.address), ownsData: true}
	switch origin := w.file(mark); {
	case origin != nil:
		w.Gone(mark)
		if w.setRoll(r); string(origin) == fromSnapshot {
			w.restoreObjects()
		}
	case w.file(etcdLog) != nil:
		return
	case joinsOthers(command):
		own, _ := w.listed()
		w.File(etcdLog, string(logOf(own)), 0o600)
	default:
		if !w.mayFound.Load() {
			w.T.Error("etcd has begun an empty cluster")
		}
		w.setRoll(r)
	}
	w.File(etcdDatabase, databaseHeader(), 0o600)
}

// presence is what the machine's member says of its peers.
func (w *pairWorld) presence(ctx context.Context) (voters, running []etcd.Member, err error) {
	r, err := w.members.Load().Health(ctx)
	for _, m := range r.Members {
		if voters = append(voters, m.Member); m.Err == nil {
			running = append(running, m.Member)
		}
	}
	return voters, running, err
}

// databaseHeader returns a bbolt file of four small pages, of which only the first has content.
func databaseHeader() string {
	file := make([]byte, 4*128)
	meta := file[16:]
	binary.NativeEndian.PutUint32(meta[8:], 128)
	sum := fnv.New64a()
	sum.Write(meta[:56])
	binary.NativeEndian.PutUint64(meta[56:], sum.Sum64())
	return string(file)
}

// dataDirs is the world's datadir.Port, and the source of its migrations.
type dataDirs struct{ w *pairWorld }

const fromSnapshot = "a snapshot"

func (d dataDirs) make(dir, origin string) error {
	d.w.File(dir+founderMark, origin, 0o600)
	d.w.File(dir+"/member/snap/db", databaseHeader(), 0o600)
	d.w.File(dir+"/member/wal/0.wal", string(etcdtest.LogHead(1, 1)), 0o600)
	return nil
}

func (d dataDirs) Members(dir string) ([]etcd.Member, error) {
	own, others := d.w.listed()
	if own == nil || d.w.file(dir+founderMark) != nil {
		return nil, nil
	}
	return append(others, *own), nil
}

func (d dataDirs) Rebuild(_ context.Context, _ database.Dirs, _, _ string, to database.Dirs) error {
	return d.make(to.Data, "a member")
}

func (d dataDirs) Restore(_ datadir.Snapshot, _, _ string, to database.Dirs) error {
	return d.make(to.Data, fromSnapshot)
}

func (d dataDirs) Source(datadir.Datastore) datadir.Datastore { return d }

func (d dataDirs) Size(context.Context) (int64, error) { return 1 << 20, nil }

func (d dataDirs) Make(_ context.Context, _, _, dir string) (int, error) {
	return 1, d.make(dir, "kine")
}
