// Package recovery brings back a cluster whose etcd has lost its quorum. If the other
// members do not come back, the data of this node's member becomes that of a new etcd
// cluster, which has another ID and no other member. The old data is kept.
//
// The manifest of etcd, or its unit file, shows how far a run came: it is renamed before the data changes, and
// written again when the new data is in place. In between, nothing starts etcd, and the same
// command continues.
package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/peer"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// Task is the input of the phases.
type Task struct {
	staticpods.Node
	// Dial connects to etcd with this node's client certificate.
	Dial membership.Dial
	// Presence asks the member behind a peer URL for the voting members and those that run.
	// A member that starts without a quorum answers there only.
	Presence func(ctx context.Context, peerURL string) (voters, running []etcd.Member, err error)
	// Connect opens a TCP connection, to find members that are starting. It may be nil.
	Connect apiprobe.Dial
	// LogEnd returns the last entry in the log of a member that runs without a leader. It
	// takes the place of lost members.
	LogEnd func(ctx context.Context, cluster uint64, m etcd.Member, lost []etcd.Member) (peer.Position, error)
	// OwnLogEnd is LogEnd for the data in directories, even while etcd uses it.
	OwnLogEnd func(database.Dirs) (peer.Position, error)
	// Members lists the members that the data in a directory names. It fails while etcd
	// uses the data.
	Members func(dataDir string) ([]etcd.Member, error)
	// Rebuild writes the data in from into to, as that of the only member of a new cluster. It
	// does not change from.
	Rebuild func(ctx context.Context, from database.Dirs, name, peerURL string, to database.Dirs) error
	// Serves returns nil if this node's API server is ready. It is nil on an etcd host, which
	// has none.
	Serves func(context.Context) error
	// Unit is the unit file of an etcd that is a service, "" for a static pod.
	Unit string
	// CertDir is the directory of the cluster's certificates. Preflight corrects it.
	CertDir string
	// Ask shows what will happen, and returns whether the user agrees; nil means yes.
	Ask    func(ctx context.Context, text string) (bool, error)
	DryRun bool
	// ForceNewCluster keeps this member's side of a split. Members of other clusters count as lost, and a member that
	// is its cluster's only one is rebuilt although it has a quorum.
	ForceNewCluster bool
	// Rehearsal belongs to a dry run that comes before the caller stops anything: it counts on no member to come back.
	// OthersStop says that the caller then stops all other members, so that their quorum and their data do not count.
	Rehearsal, OthersStop bool
	// Patience is how long the other members may take to answer once this node's does.
	Patience time.Duration
	Now      func() time.Time

	// Problem is what preflight found, and Plan what the other phases do about it.
	Problem string
	Plan    []string
	// Quorum says that etcd works with its old members.
	Quorum bool
	// Backup is the directory with the old data of etcd, "" if that is in use.
	Backup string

	// old is this node's member, as it was before the recovery.
	old etcdmember.Member

	finished bool   // an earlier run that was not, as it has turned out
	resumed  bool   // an earlier run has renamed the manifest
	placed   bool   // and has written it again
	surveyed bool   // this node's member has named the others that run
	answered bool   // this node's member did
	sole     bool   // ForceNewCluster has found no other member to wait for
	memberID uint64 // of this node's data, only with ForceNewCluster
}

// Phases lists the phases until the control plane of this node starts again.
func Phases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{
		{
			Name: "preflight", Title: "find out what is wrong, show what helps, and ask",
			Reads: []string{"the members of etcd", "the certificates of etcd", "the kubelet and the API server"},
			Apply: preflight,
		},
		{
			Name: "start", Title: "start etcd, and wait for a quorum",
			Skip: func(t *Task) string {
				if t.resumed {
					return "an interrupted recovery continues"
				}
				if t.sole {
					return "its cluster has no other member"
				}
				return t.dryRun()
			},
			Apply: start,
		},
		{
			Name: "stop", Title: "stop etcd, and the control plane of this node",
			Skip: (*Task).inPlace, Apply: stop, Undo: startService,
		},
		{
			Name: "restore", Title: "make a new etcd cluster with the data of this node",
			Writes: []string{config.DefaultEtcdDir, staticpod.Path(config.ManifestsDir, etcdmember.PodName)},
			Skip:   (*Task).inPlace, Apply: restore,
		},
		{Name: "start-etcd", Title: "start etcd with the new data", Skip: (*Task).Done, Apply: startAgain},
	}
}

// FinishPhase ends a recovery: the next run begins a new one.
func FinishPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "finish", Title: "remove the earlier manifest of etcd", Hidden: true,
		Skip:  (*Task).Done,
		Apply: func(ctx context.Context, t *Task) error { return t.Host.Remove(ctx, t.source().BeforeRecovery) },
	}
}

func (t *Task) dryRun() string {
	if t.DryRun {
		return "dry run"
	}
	return ""
}

// Done returns why there is nothing to do with the data, "" if there is.
func (t *Task) Done() string {
	if t.Quorum {
		return "etcd has a quorum"
	}
	return t.dryRun()
}

// inPlace is Done for what an interrupted run has completed.
func (t *Task) inPlace() string {
	if t.placed {
		return "the new data is in place"
	}
	return t.Done()
}

// source is where the command line of etcd is kept.
func (t *Task) source() etcdmember.Source {
	if t.Unit != "" {
		return etcdmember.UnitAt(t.Unit)
	}
	return etcdmember.Pod()
}

// service runs etcd.
func (t *Task) service() string {
	if t.Unit != "" {
		return path.Base(t.Unit)
	}
	return config.KubeletUnit
}

// backupPrefix begins the names of the directories in the data directory that have old data.
const backupPrefix = "backup-"

// dirs are where this node's member has its data.
func (t *Task) dirs() database.Dirs {
	return database.Dirs{Data: t.old.DataDir(), Log: t.old.SeparateLogDir()}
}

// DataDir is where this machine's member has its data. Preflight finds it.
func (t *Task) DataDir() string { return t.old.DataDir() }

// ClientURL is where clients reach this machine's member.
func (t *Task) ClientURL() string { return etcd.ClientURL(etcd.HostOf(t.old.PeerURL())) }

// look reads the manifest and the health of etcd.
func (t *Task) look(ctx context.Context) (etcd.Report, error) {
	if err := t.load(ctx); err != nil {
		return etcd.Report{}, err
	}
	r, err := t.health(ctx)
	if t.placed && t.grown(ctx, r) {
		t.finished = true
		return t.look(ctx)
	}
	return r, err
}

// grown reports whether the cluster that an interrupted run has made has got further members.
// Then it worked, and what is wrong now needs a recovery of its own.
func (t *Task) grown(ctx context.Context, r etcd.Report) bool {
	if own := t.own(r); own != nil && own.Err == nil && len(r.Members) > 1 { // others can be of the old cluster
		return true
	}
	voters, _, _ := t.Presence(ctx, t.old.PeerURL())
	members, _ := t.Members(t.old.DataDir())
	return max(len(voters), len(members)) > 1
}

// load reads the manifest or the unit of etcd, as it was before an interrupted run.
func (t *Task) load(ctx context.Context) error {
	source := t.source()
	old, err := source.Read(ctx, t.Host, source.BeforeRecovery)
	if t.finished {
		err = fs.ErrNotExist
	}
	t.resumed = err == nil
	t.placed = t.resumed && nodefiles.Any(ctx, t.Host, source.File)
	if errors.Is(err, fs.ErrNotExist) {
		old, err = source.Read(ctx, t.Host, source.File)
	}
	if errors.Is(err, fs.ErrNotExist) {
		old, err = source.Read(ctx, t.Host, source.BeforeReplacement)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return faults.CodeUsage.Fault("this node has no member of etcd", nil,
			"run this on the control plane whose etcd has the latest data")
	}
	if err != nil {
		return err
	}
	if !source.IsUnit { // a copy would start the old member while its data is replaced
		if err := nodefiles.CheckManifests(ctx, t.Host, etcdmember.PodName); err != nil {
			return err
		}
	}
	t.old = old
	if ca := t.old.Flag("trusted-ca-file"); ca != "" {
		t.CertDir = path.Dir(path.Dir(ca))
	}
	t.Backup, err = t.latestBackup(ctx)
	return err
}

// latestBackup returns the latest directory with data that was moved aside, "" if this run
// continues no other.
func (t *Task) latestBackup(ctx context.Context) (string, error) {
	info, err := t.Host.Stat(ctx, t.old.DataDir())
	if !t.resumed || err != nil {
		return "", ignoreMissing(err)
	}
	for _, name := range slices.Backward(info.Names) {
		dir := path.Join(t.old.DataDir(), name)
		if strings.HasPrefix(name, backupPrefix) && nodefiles.Any(ctx, t.Host, path.Join(dir, member)) {
			return dir, nil
		}
	}
	return "", nil
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// health asks all members that are known for their health. The error is etcd.ErrUnreachable
// if none answers.
func (t *Task) health(ctx context.Context) (etcd.Report, error) {
	endpoints := membership.Flags(t.old.Flag).ClientURLs()
	for _, dir := range []string{t.old.DataDir(), t.Backup} {
		if dir == "" {
			continue
		}
		members, _ := t.Members(dir) // an etcd that runs knows them
		endpoints = append(endpoints, etcd.Endpoints(members)...)
	}
	cluster, hangUp, err := t.Dial(ctx, endpoints)
	if err != nil {
		return etcd.Report{}, fmt.Errorf("connect to etcd: %w", err)
	}
	r, err := cluster.Health(ctx)
	if t.ForceNewCluster {
		r, err = t.ownSide(ctx, r, err)
	}
	if own := t.own(r); own != nil && own.Err == nil {
		t.answered = true
	}
	return r, errors.Join(err, hangUp())
}

// ownSide leaves other clusters out of the result of a question for etcd's health.
func (t *Task) ownSide(ctx context.Context, r etcd.Report, healthErr error) (etcd.Report, error) {
	owner, _, err := membership.ReadOwner(ctx, t.Host, t.old.LogDir())
	if err != nil || owner == nil { // without data, it has no cluster
		return etcd.Report{}, cmp.Or(err, etcd.ErrUnreachable)
	}
	t.memberID = owner.Member
	return split.Own{Owner: *owner, Name: t.old.Name()}.Side(r, healthErr)
}

// isSole reports whether this node's member is the only one of its cluster.
func (t *Task) isSole(r etcd.Report) bool {
	if len(r.Members) > 0 {
		return len(r.Members) == 1 && t.own(r) != nil
	}
	stored, _ := t.Members(t.old.DataDir()) // preflight reports damage
	return len(stored) == 1
}

// isOwn also compares the ID, because etcdutl restores a member with the peer URL of localhost by default.
func (t *Task) isOwn(m etcd.Member) bool {
	return m.HasPeer(t.old.PeerURL()) || t.memberID != 0 && m.ID == t.memberID
}

// own returns this node's member, nil if the report does not have it.
func (t *Task) own(r etcd.Report) *etcd.MemberHealth {
	i := slices.IndexFunc(r.Members, func(m etcd.MemberHealth) bool { return t.isOwn(m.Member) })
	if i < 0 {
		return nil
	}
	return &r.Members[i]
}
