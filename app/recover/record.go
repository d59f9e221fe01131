package recover

import (
	"cmp"
	"context"
	"errors"
	"path"

	"github.com/hactl/hactl/app"
	appetcd "github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/etcd/datadir"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/etcd/olddata"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// recorder writes the record of a recovery on this machine.
type recorder struct {
	machine *app.Machine
	// content is the snapshot that is restored from file, nil for a recovery with the member's own data.
	content *snapshot.Content
	file    string
}

// record notes that new data replaces all that this machine has or had in own. The new member must not have started.
func (r recorder) record(ctx context.Context, member string, own, made database.Dirs) error {
	id, err := r.clusterID(ctx, made)
	if err != nil || id == "" {
		return cmp.Or(err, errors.New("the new data of etcd has no log"))
	}
	if history.Records(history.Read(ctx, r.machine.Host).Records).Latest(id) != nil {
		return nil
	}
	earlier, _ := r.clusterID(ctx, own) // a snapshot may replace damaged data
	record := history.RecoveryRecord{
		ClusterID: id, Time: r.machine.Now().UTC(), Replaces: append(olddata.ClusterIDs(ctx, r.machine.Host, own.Data), earlier),
	}
	if r.content == nil {
		record.Member = member
	} else {
		record.Snapshot = r.content.ID
		record.SnapshotTime = r.content.Time
		record.Replaces = append(record.Replaces, r.content.ClusterID)
	}
	return history.Append(ctx, r.machine.Host, record, r.run(ctx))
}

// restore makes new data from the snapshot for an empty data directory, and records it.
func (r recorder) restore(ctx context.Context, member, peerURL, dataDir string, to database.Dirs) error {
	if err := datadir.OrLocal(r.machine.DataDirs).Restore(r.content, member, peerURL, to); err != nil {
		return err
	}
	return r.record(ctx, member, database.Dirs{Data: dataDir}, to)
}

// recordLoad notes that an SQL datastore has the snapshot now. The cluster works without that, so it only warns.
func (r recorder) recordLoad(ctx context.Context) {
	if err := history.Append(ctx, r.machine.Host, history.DatabaseRestore(r.content.Time, r.machine.Now()), nil); err != nil {
		workflow.Warn(ctx, "the name latest may still mean a snapshot of the data that is given up: "+err.Error())
	}
}

// run returns the recovery of hactl cluster of which this one is a step, or nil.
func (r recorder) run(ctx context.Context) *history.Recovery {
	run := history.ReadRecovery(ctx, r.machine.Host)
	if run == nil || run.Kind == history.Rollback {
		return nil
	}
	file := ""
	if run.Snapshot != "" {
		file = history.RecoverySnapshot
	}
	if r.file != file {
		return nil
	}
	return run
}

// clusterID returns "" for directories without data.
func (r recorder) clusterID(ctx context.Context, dirs database.Dirs) (string, error) {
	owner, _, err := membership.ReadOwner(ctx, r.machine.Host, cmp.Or(dirs.Log, nodefiles.WAL(dirs.Data)))
	if owner == nil {
		return "", err
	}
	return history.FormatID(owner.Cluster), nil
}

// share copies the record into the new etcd, for the hosts that join it. The cluster works without that, so it only warns.
func (r recorder) share(ctx context.Context) {
	if err := r.tryShare(ctx); err != nil && ctx.Err() == nil {
		workflow.Warn(ctx, "hosts that join will not know of this recovery: "+err.Error())
	}
}

func (r recorder) tryShare(ctx context.Context) error {
	flags, err := appetcd.MemberFlags(ctx, r.machine.Host)
	if err != nil || flags == nil { // an SQL datastore has no member
		return err
	}
	dirs := database.Dirs{Data: cmp.Or(flags("data-dir"), config.DefaultEtcdDir), Log: flags("wal-dir")}
	if err := r.record(ctx, flags("name"), dirs, dirs); err != nil { // an earlier hactl may have made the data
		return err
	}
	id, err := r.clusterID(ctx, dirs)
	if err != nil {
		return err
	}
	cluster, hangUp, err := r.machine.DialEtcd(ctx, r.machine.Host, path.Dir(path.Dir(flags("trusted-ca-file"))), flags.ClientURLs())
	if err != nil {
		return err
	}
	if store, isStore := cluster.(history.Store); isStore {
		err = history.Share(ctx, r.machine.Host, store, id)
	}
	return errors.Join(err, hangUp())
}

// sharing returns the last phase of a recovery, which first shares the record.
func sharing[T any](finish workflow.Phase[T], of func(*T) *recorder) workflow.Phase[T] {
	apply := finish.Apply
	finish.Apply = func(ctx context.Context, task *T) error {
		if r := of(task); r.machine.Files == nil { // a dry run has made no data
			r.share(ctx)
		}
		return apply(ctx, task)
	}
	return finish
}
