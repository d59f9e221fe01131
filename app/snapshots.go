package app

import (
	"context"
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/defaults/unasked"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/etcd/etcdhost"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// SnapshotCommand is the holder of the lock while a timer saves a snapshot. Other commands wait for it.
const SnapshotCommand = "hactl etcd snapshot schedule run"

// Disks says which of this machine's disks are encrypted. Planned are directories that will get data or keys.
func (m *Machine) Disks(ctx context.Context, planned ...string) nodeinfo.Disks {
	dirs := append([]string{config.DefaultCertsDir, config.DefaultEtcdDir, nodefiles.SQLiteDir}, planned...)
	flags, _ := membership.ReadFlags(ctx, m.Host, config.ManifestsDir) // a member that cannot be read saves no snapshot
	if flags == nil {
		flags, _ = etcdhost.UnitFlags(ctx, m.Host)
	}
	if flags != nil {
		dirs = append(dirs, flags("data-dir"), flags("key-file"))
	}
	return snapshot.ReadDisks(ctx, m.Host, slices.DeleteFunc(dirs, func(dir string) bool { return dir == "" }))
}

// KeylessObstacle returns why this machine must save no keyless snapshots, "" if it may.
func (m *Machine) KeylessObstacle(ctx context.Context, planned ...string) string {
	if kind, _ := nodefiles.Datastore(ctx, m.Host); kind != "" && kind != config.SQLite {
		return snapshot.OnServer
	}
	if m.Disks(ctx, planned...).Exposes() {
		return snapshot.Exposing
	}
	return ""
}

// NewSnapshotTimer returns the input of the phase that gives a new control plane or etcd host its keyless timer. Planned
// is as for Disks. A phase that runs alone is asked for.
func (m *Machine) NewSnapshotTimer(ctx context.Context, node string, isAlone bool, planned ...string) autosnapshot.Setup {
	s := autosnapshot.Setup{
		Host: m.Host, Node: node, Now: m.Now, Executable: m.Executable, Dir: snapshot.Dir, Keyless: true,
		Every: snapshot.KeylessEvery, Keep: snapshot.KeylessKeep, VerifyEvery: snapshot.KeylessVerifyEvery,
	}
	// The cluster's other hosts tell a joining one whether it has the default; see autosnapshot.FollowPhase.
	situation := defaults.Situation{Origin: defaults.New, State: unasked.State(ctx, m.Host, defaults.Snapshots)}
	if have := s; situation.State == nodeinfo.DefaultPresent && have.Recorded(ctx) && have.Keyless {
		s = have // a second run finds the timer as it is
		situation.State = nodeinfo.DefaultMissing
	}
	isDue := !isAlone && m.Decide(defaults.Snapshots, situation) == defaults.Apply
	s.IsDefault = isDue && m.KeylessObstacle(ctx, planned...) == ""
	return s
}

// PlaneSnapshotTimer is NewSnapshotTimer for a control plane.
func (m *Machine) PlaneSnapshotTimer(ctx context.Context, c *config.Init, t *NodeTasks, isAlone bool) autosnapshot.Setup {
	planned := []string{c.Cluster.CertificatesDir}
	if local := c.Cluster.Etcd.Local; local != nil {
		planned = append(planned, local.DataDir)
	}
	s := m.NewSnapshotTimer(ctx, c.Node.Name, isAlone, planned...)
	s.API = t.Node.API
	s.IsDefault = s.IsDefault && snapshot.DatastoreObstacle(&c.Cluster) == ""
	return s
}

// BeginSnapshot lets a new default timer save its first snapshot in the background. The caller must not hold the lock.
func (a *App) BeginSnapshot(ctx context.Context, timer *autosnapshot.Setup) {
	if timer.IsDefault && unasked.State(ctx, a.Host, defaults.Snapshots) == nodeinfo.DefaultPresent {
		_ = a.RunOnServices(ctx, autosnapshot.StartPhase(), func(workflow.Event) {}) // else the timer does so within an hour
	}
}
