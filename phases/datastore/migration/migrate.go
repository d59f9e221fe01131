package migration

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/etcd/capacity"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

const (
	// kept has the settings of kine meanwhile, once the data is copied.
	kept = state.KineBeforeMigration
	// made is the directory, in the data directory of etcd, where new data is made, and member
	// the entry that has all data.
	made, member = "migration", "member"

	apiServer = "kube-apiserver"
)

// grace is how long the API server and kine may take to end.
const grace = time.Second

// Task is the input of the phases of `datastore migrate`.
//
// The file that starts kine shows how far a run came. It is renamed when the data of etcd is
// complete: before that, the node starts with the old datastore, and afterwards only with etcd. It
// is removed when the cluster's configuration names etcd.
type Task struct {
	staticpods.Node
	// Open opens the datastore. The caller calls the returned function to close it.
	Open func(context.Context) (Source, func() error, error)
	// Stored is Store.Stored of the datastore. Nil means that its whole size counts.
	Stored func(context.Context) (int64, error)
	// Serves returns nil if this node's API server is ready.
	Serves func(context.Context) error
	// ControlPlanes returns the names of the control planes without a member of etcd. One that has
	// a member has joined after an interrupted run. It also returns the addresses of API servers
	// without a control plane's Node that use the old datastore.
	ControlPlanes func(context.Context) ([]string, error)
	// Announce records in the cluster whether its data moves. Until the cluster's configuration names
	// etcd, a joining control plane would use the old datastore.
	Announce func(ctx context.Context, moves bool) error
	// Limit is how long the API server may take to start.
	Limit time.Duration
	Now   func() time.Time

	// Keys is how many keys were copied, and Paused how long the API server did not serve.
	Keys   int
	Paused time.Duration
	// Old is the path of the old database of SQLite.
	Old string

	stopped time.Time
	// copied says that an earlier run has copied the data, and used that it has started etcd.
	copied, used bool
	// announced says that the old datastore may have the announcement of this migration.
	announced bool
}

// Source is the datastore that is copied.
type Source interface {
	// Size returns how many bytes it uses, with its history.
	Size(context.Context) (int64, error)
	// Make writes it into a directory, as the data of the only member of a new cluster, and
	// returns the number of keys.
	Make(ctx context.Context, name, peerURL, dataDir string) (keys int, err error)
}

// manifest is that of etcd.
var manifest = staticpod.Path(config.ManifestsDir, etcdmember.PodName)

// Moved reports whether there is nothing to migrate, because the datastore of this node is etcd.
func (t *Task) Moved(ctx context.Context) bool {
	return !nodefiles.Any(ctx, t.Host, nodefiles.KineSettings, kept) && nodefiles.Any(ctx, t.Host, manifest)
}

// ResumePhase starts what an interrupted run has stopped: the old datastore, or etcd if that has
// all data.
func ResumePhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{Name: "resume", Title: "continue an interrupted migration", Hidden: true, Apply: resume, Undo: putBack}
}

func resume(ctx context.Context, t *Task) error {
	copied := nodefiles.Any(ctx, t.Host, kept)
	t.announced = copied
	if copied && nodefiles.Any(ctx, t.Host, nodefiles.KineSettings) && !nodefiles.Any(ctx, t.Host, manifest) {
		// An init has set up the old datastore again. The copy may lack what was written since.
		if err := t.Host.RemoveAll(ctx, kept); err != nil {
			return err
		}
		copied = false
	}
	if copied {
		t.copied, t.used = true, nodefiles.Any(ctx, t.Host, manifest)
		return t.startEtcd(ctx)
	}
	if !nodefiles.Any(ctx, t.Host, nodefiles.KineSettings) {
		return faults.CodeUsage.Fault("this node has neither kine nor etcd", nil, "run this on the control plane that uses kine")
	}
	// An unfinished copy would take the space of the next one.
	if err := t.Host.RemoveAll(ctx, path.Join(config.DefaultEtcdDir, made)); err != nil {
		return err
	}
	kubelet, err := t.Host.Services().Status(ctx, config.KubeletUnit)
	if err == nil && !kubelet.Active {
		if err = t.Host.Services().Start(ctx, nodefiles.KineUnit); err == nil {
			err = t.start(ctx)
		}
	}
	if err != nil {
		return err
	}
	return t.Announce(ctx, false) // the checks may refuse to go on
}

// CheckPhase refuses a migration after which a second API server would go on with the old data,
// and one for which the disk or the quota may be too small.
func CheckPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "check", Title: "check the other control planes and the free space", Reads: []string{"Nodes", "the datastore"},
		Apply: func(ctx context.Context, t *Task) error {
			names, err := t.ControlPlanes(ctx)
			if err != nil {
				return err
			}
			others := slices.DeleteFunc(names, func(n string) bool { return n == t.Name })
			if len(others) == 0 {
				return t.checkSpace(ctx)
			}
			return faults.CodeUnsafe.Fault("other control planes use the same datastore: "+strings.Join(others, ", "),
				errors.New("their API servers would go on with the old data")).With(
				faults.ChosenHost.Run("on each of them", "hactl reset --force"),
				faults.Here.Run("here, for each of them", "hactl node remove NAME"),
				faults.Say("run the same command again; then they can join again"))
		},
	}
}

const (
	// spaceFactor is how much larger than the datastore the free space must be. The copy is made
	// in database.ScratchDir and then written to the data directory of etcd.
	spaceFactor = 3
	// logSpace is what etcd needs for its log, whatever it has (etcd v3.7, server/storage/wal,
	// SegmentSizeBytes: two files of 64 MB).
	logSpace = 128 << 20
)

// checkSpace refuses disks on which the copy may not fit.
func (t *Task) checkSpace(ctx context.Context) (err error) {
	if t.copied {
		return nil
	}
	source, hangUp, err := t.Open(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, hangUp()) }()
	size, err := source.Size(ctx)
	if err != nil {
		return err
	}
	need := spaceFactor*size + logSpace
	for _, dir := range []string{config.DefaultEtcdDir, database.ScratchDir} {
		if free, _, err := disk.Space(ctx, t.Host, dir); err == nil && free < need {
			return faults.CodePreflight.Fault(dir+" has not enough space for the data", fmt.Errorf("%s are free, %s are needed: %d times the old datastore, and the log of etcd", report.Size(free), report.Size(need), spaceFactor),
				"make room there, or mount a larger disk there", "run the same command again; nothing was changed")
		}
	}
	return t.checkQuota(ctx, size)
}

// checkQuota refuses data with which the new etcd would be full from its start. The old datastore
// has size bytes, with its history.
func (t *Task) checkQuota(ctx context.Context, size int64) (err error) {
	usable := capacity.Usable(capacity.DefaultQuota)
	if t.Stored != nil && 2*size > usable { // half of a page of etcd can stay empty
		size, err = t.Stored(ctx)
	}
	if err != nil || size <= usable {
		return err
	}
	return faults.CodeUnsafe.Fault("the data does not fit into the quota of a new etcd",
		fmt.Errorf("it would take %s of %s", report.Size(size), report.Size(capacity.DefaultQuota)),
		"delete objects that are not needed, such as old Helm releases", "run the same command again; nothing was changed")
}

// FinishPhase removes kine, and moves the old data aside.
func FinishPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "finish", Title: "retire the old datastore", Writes: []string{nodefiles.SQLiteDir}, Apply: func(ctx context.Context, t *Task) error {
			if err := units.Remove(ctx, t.Host, units.Dir+nodefiles.KineUnit); err != nil {
				return err
			}
			if nodefiles.Any(ctx, t.Host, nodefiles.SQLiteDir) {
				t.Old = nodefiles.SQLiteDir + "-backup-" + t.Now().UTC().Format("20060102-150405")
				err := t.Host.Rename(ctx, nodefiles.SQLiteDir, t.Old)
				if errors.Is(err, syscall.EBUSY) { // a disk of its own
					t.Old, err = nodefiles.SQLiteFile, nil
				}
				if err != nil {
					return err
				}
			}
			return t.Host.RemoveAll(ctx, nodefiles.MigrationDir, kept)
		},
	}
}

// Record returns the journal of this node with the settings of the datastore as now has them.
func Record(before *nodefiles.Record, now nodefiles.Record) nodefiles.Record {
	if before == nil {
		return now
	}
	r := *before
	r.EtcdDataDir, r.Config = now.EtcdDataDir, map[string]string{}
	for i, from := range []map[string]string{before.Config, now.Config} {
		for setting, value := range from {
			ours := strings.HasPrefix(setting, "clusterConfiguration.etcd.") || strings.HasPrefix(setting, "highAvailability.datastore.")
			if ours == (i == 1) {
				r.Config[setting] = value
			}
		}
	}
	return r
}
