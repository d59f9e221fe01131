package status

import (
	"cmp"
	"context"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/defaults/unasked"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/phases/health"
)

// backupCheck says on a control plane that the cluster has no backup, and how to get one, unless someone has chosen that.
func (x *session) backupCheck() check {
	var cluster *config.Cluster
	return check{
		readObjects: func(ctx context.Context, api kube.API) []faults.Finding {
			cluster, _ = publish.FetchCluster(ctx, api) // another check reports that
			return nil
		},
		report: func(ctx context.Context, s *health.Status) {
			state := unasked.State(ctx, x.m.Host, defaults.Snapshots)
			if state == nodeinfo.DefaultFailed {
				s.Findings = append(s.Findings, autosnapshot.NotInstalled(s.Node))
			}
			if state != nodeinfo.DefaultMissing || s.Snapshots != nil || cluster == nil {
				return
			}
			if obstacle := cmp.Or(x.m.KeylessObstacle(ctx), snapshot.DatastoreObstacle(cluster)); obstacle != "" {
				s.Advise(faults.EachControlPlane.Run("there is no backup: snapshots need a key, because "+obstacle,
					"hactl etcd snapshot schedule enable --recipient KEY"))
				return
			}
			s.Advise(faults.EachControlPlane.Run("no snapshots are scheduled, so there is no backup", autosnapshot.EnableKeyless))
		},
	}
}
