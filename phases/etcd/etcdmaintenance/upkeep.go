// Package etcdmaintenance keeps the databases of an etcd cluster small: it discards superseded
// revisions, gives free space back to the file systems, one member after the other, and
// makes a full etcd accept writes again. It also chooses the leader. It refuses what
// clients would notice, and never restarts or removes a member.
package etcdmaintenance

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/workflow"
)

// Task is the input of the phases.
type Task struct {
	Etcd etcd.Cluster
	// Data says whose data of etcd this machine has, nil if it has none.
	Data *etcd.Owner
	// Turn returns the turn in which this machine defragments etcd, without an API if none
	// answers. It is nil if no other machine waits for this one.
	Turn func(context.Context) membership.Turn
	// Limit is how long members may take to get in sync.
	Limit time.Duration
	// Host, unless it is nil, is this machine. Its manifests are taken for those of all members.
	Host host.Host
	// DataDir is that of this machine's member, "" if it has none.
	DataDir string
	Choices

	longest      time.Duration // pause of a member so far
	warned       bool          // of a long pause
	before       etcd.Report
	full         bool            // etcd refuses all writes
	defragmented map[uint64]bool // members
	finished     bool            // no member is left to defragment
	from, to     uint64          // who led, and who is to lead; zero for any other
}

// Choices are what users choose.
type Choices struct {
	// Force also defragments members that gain little, and AllowOutage those that the
	// cluster cannot do without.
	Force, AllowOutage bool
	// Repair does nothing but make a full etcd accept writes.
	Repair bool
	// Leader is the name or the address of the member that is to lead; "" means any other
	// than now.
	Leader string
}

const (
	again = "then run the same command again"
	// worthwhile is the part of a database that a member must gain, else it is skipped.
	worthwhile = 0.3
	// muchLag is how many raft entries a member that is in sync may be behind.
	muchLag = 100
)

// CompactPhases are those of etcd compact, in order.
func CompactPhases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{
		{
			Name: "preflight", Title: "check that etcd has a quorum", Reads: []string{"health of etcd"},
			Apply: func(ctx context.Context, t *Task) error { _, err := t.inspect(ctx); return err },
		},
		compactPhase(),
	}
}

func compactPhase() workflow.Phase[Task] {
	return workflow.Phase[Task]{
		Name: "compact", Title: "discard superseded revisions", Writes: []string{"data of etcd"}, Skip: unneeded,
		Apply: func(ctx context.Context, t *Task) error {
			workflow.Report(ctx, "etcd discards superseded revisions")
			return t.Etcd.Compact(ctx)
		},
	}
}

// DefragPhases are those of etcd defrag and of etcd alarm disarm, in order.
func DefragPhases() []workflow.Phase[Task] {
	return []workflow.Phase[Task]{
		{
			Name: "preflight", Title: "check that etcd can do without each member for a moment", Reads: []string{"health of etcd"},
			Apply: checkPause,
		},
		compactPhase(),
		{
			Name: "defragment", Title: "give free space back, one member at a time", Writes: []string{"database files of etcd"},
			Skip: unneeded, Observe: observeSizes, Apply: defragment,
		},
		{
			// A member that was removed may have left an alarm, which no other one reports.
			Name: "disarm", Title: "disarm alarms of space, and those of removed members", Writes: []string{"alarms of etcd"},
			Apply: func(ctx context.Context, t *Task) error { return t.Etcd.Disarm(ctx) },
		},
		{
			Name: "check-write", Title: "check that every member accepts a write", Writes: []string{"a lease in etcd, for a moment"},
			Apply: checkWrite,
		},
	}
}

func unneeded(t *Task) string {
	if t.Repair && !t.full {
		return "no member raises the alarm " + etcd.NoSpace
	}
	return ""
}

// inspect reads the health of etcd, and refuses an etcd that cannot change anything.
func (t *Task) inspect(ctx context.Context) (etcd.Report, error) {
	r, err := etcd.ConfirmHealth(ctx, t.Etcd)
	if err == nil {
		err = t.Data.Check(r)
	}
	if err != nil {
		code := faults.CodeFailed
		if errors.Is(err, etcd.ErrClusters) {
			code = faults.CodeUnsafe
		}
		return r, code.Fault("cannot read the health of etcd", err, "run this on a machine whose etcd member works; to find one: hactl etcd status")
	}
	if err := membership.CheckQuorum(r); err != nil {
		return r, err
	}
	for _, m := range r.Members {
		if slices.Contains(m.Alarms, "CORRUPT") {
			return r, faults.CodeUnsafe.Fault("the data of etcd member "+m.Title()+" is corrupt, so etcd answers no requests", nil).With(
				faults.RunOn(m.Title(), "give that member new data, on its machine", "hactl etcd member replace "+m.Title()))
		}
	}
	t.before, t.defragmented = r, map[uint64]bool{}
	t.full = slices.ContainsFunc(r.Members, func(m etcd.MemberHealth) bool { return slices.Contains(m.Alarms, etcd.NoSpace) })
	return r, nil
}

// checkPause refuses a cluster that cannot do without a member, before anything changes.
func checkPause(ctx context.Context, t *Task) error {
	r, err := t.inspect(ctx)
	if err != nil || unneeded(t) != "" {
		return err
	}
	if err := t.mayPause(membership.AskPause(ctx, t.Etcd, r, defragments)); err != nil {
		return err
	}
	for _, m := range r.Dead() {
		workflow.Warn(ctx, "etcd member "+m.Title()+" does not answer, so it stays as it is: when it is back, run the same command again")
	}
	return nil
}

const defragments = "is defragmented"

// mayPause returns a fault for what clients would notice if a member paused. Those of a full
// etcd have nothing to lose.
func (t *Task) mayPause(what string, fixes []string) error {
	if what == "" || t.AllowOutage || t.full {
		return nil
	}
	return faults.CodeUnsafe.Fault(what, nil, append(fixes, "to accept an outage, of about a second per 70 MB: --allow-outage")...)
}

func checkWrite(ctx context.Context, t *Task) error {
	err := t.Etcd.CheckWrite(ctx)
	if !errors.Is(err, etcd.ErrNoSpace) {
		return err
	}
	return faults.CodeFailed.Fault("etcd is still full: its data needs more space than the quota allows", err,
		"delete what is not needed; which resources have most objects: kubectl get --raw /metrics | grep -E 'apiserver_(resource|storage)_objects'",
		"or set a larger quota on every member: --quota-backend-bytes, at most 8 GiB", again)
}
