package etcd

import (
	"context"
	"errors"

	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/etcd/etcdhost"
)

// hostTimer is the input of the phase that gives an etcd host its keyless timer.
type hostTimer struct {
	autosnapshot.Setup
	// skip is why the phase does not run, "" if it does.
	skip string
}

func snapshotsPhase() workflow.Phase[HostTasks] {
	p := workflow.Lift(autosnapshot.FollowPhase(), func(s *HostTasks) *autosnapshot.Setup { return &s.snapshots.Setup })
	p.Skip = func(s *HostTasks) string { return s.snapshots.skip }
	return p
}

func (h *Hoster) snapshotTimer(ctx context.Context, t *etcdhost.Task) hostTimer {
	isAlone := len(h.In.Only) > 0
	timer := hostTimer{Setup: h.NewSnapshotTimer(ctx, t.Name, isAlone, t.DataDir, t.CertDir)}
	timer.WithEtcd = func(ctx context.Context, read func(history.Store) error) error {
		cluster, hangUp, err := h.etcd(ctx, []string{t.ClientURL()})
		if err != nil {
			return err
		}
		if store, isStore := cluster.(history.Store); isStore {
			err = read(store)
		}
		return errors.Join(err, hangUp())
	}
	switch obstacle := h.KeylessObstacle(ctx, t.DataDir, t.CertDir); {
	case isAlone:
	case h.Files != nil:
		timer.skip = "it depends on the cluster in etcd"
	case obstacle != "":
		timer.skip = "snapshots need a key, because " + obstacle
	case !timer.IsDefault:
		timer.skip = "this host has a timer, or has declined it"
	}
	return timer
}
