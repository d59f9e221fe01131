package etcdupgrade

import (
	"context"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/workflow"
)

const (
	// batch is how many entries are appended between two looks for a snapshot.
	batch = 500
	// batchLimit is how long etcd may refuse them, as it does while it elects a leader.
	batchLimit = time.Minute
	// defaultCount is etcd's largest default for --snapshot-count.
	defaultCount = 100_000
	// snapshotLimit is how much of a raft snapshot is read. It has the members, not the keys.
	snapshotLimit = 16 << 20
)

// Log is the raft log of a cluster.
type Log interface {
	AppendNoOps(ctx context.Context, n int) error
}

// clusterVersion matches the lowest version among the members, which a raft snapshot has in
// JSON (etcd v3.6, etcdserver/api/membership/storev2.go).
var clusterVersion = regexp.MustCompile(`"Path":"/0/version"[^{}]*"Value":"([0-9.]+)"`)

// hasSnapshot reports whether the latest raft snapshot of this node's member dates from a time
// when all members had the minor version of tag. It then replays no entry of an earlier one.
func hasSnapshot(ctx context.Context, files host.Files, flags membership.Flags, tag string) (bool, error) {
	latest, err := latestSnapshot(ctx, files, flags)
	if err != nil || latest == "" {
		return false, err
	}
	data, err := files.ReadHead(ctx, latest, snapshotLimit)
	if err != nil {
		return false, fmt.Errorf("read the raft snapshot of etcd: %w", err)
	}
	found := clusterVersion.FindSubmatch(data)
	return found != nil && Minors(string(found[1]), tag) <= 0, nil
}

// latestSnapshot returns the file of the member's latest raft snapshot, "" if it has none.
func latestSnapshot(ctx context.Context, files host.Files, flags membership.Flags) (string, error) {
	dir := path.Join(flags("data-dir"), "member", "snap")
	info, err := files.Stat(ctx, dir)
	if err != nil {
		return "", fmt.Errorf("look for a raft snapshot of etcd: %w", err)
	}
	names := slices.DeleteFunc(info.Names, func(name string) bool { return path.Ext(name) != ".snap" })
	if len(names) == 0 {
		return "", nil
	}
	return path.Join(dir, slices.Max(names)), nil // TERM-INDEX.snap
}

// ForceSnapshot appends to the log until hasSnapshot is true.
func ForceSnapshot(ctx context.Context, files host.Files, flags membership.Flags, tag string, log Log) error {
	return appendUntil(ctx, flags, tag, log, func() (bool, error) { return hasSnapshot(ctx, files, flags, tag) })
}

// ForceNewSnapshot appends to the log until the member writes a raft snapshot, so that it replays
// nothing from before. With the v2 API on, 3.5 logs each request for its health as an entry on which
// 3.6 panics (etcd-io/etcd#20809).
func ForceNewSnapshot(ctx context.Context, files host.Files, flags membership.Flags, tag string, log Log) error {
	before, err := latestSnapshot(ctx, files, flags)
	if err != nil {
		return err
	}
	return appendUntil(ctx, flags, tag, log, func() (bool, error) {
		latest, err := latestSnapshot(ctx, files, flags)
		return latest != before, err
	})
}

func appendUntil(ctx context.Context, flags membership.Flags, tag string, log Log, done func() (bool, error)) error {
	count, err := strconv.Atoi(flags("snapshot-count"))
	if err != nil || count <= 0 {
		count = defaultCount
	}
	// The first snapshots can come before the leader has raised the cluster's version.
	for appended := 0; appended <= 2*count+defaultCount; appended += batch {
		if has, err := done(); has || err != nil {
			return err
		}
		if appended%(10*batch) == 0 {
			workflow.Report(ctx, fmt.Sprintf("making etcd write a raft snapshot: %d of about %d empty entries", appended, count))
		}
		err := wait.For(ctx, batchLimit, wait.Condition{
			What: "etcd accepts writes",
			Check: func(ctx context.Context) (bool, string, error) {
				err := log.AppendNoOps(ctx, batch)
				return err == nil, fmt.Sprint(err), nil
			},
		})
		if err != nil {
			return err
		}
	}
	return faults.CodeUnsafe.Fault("etcd has written no raft snapshot, without which its next version may not start", nil,
		"check that all members are healthy and have "+tag+": hactl etcd status")
}
