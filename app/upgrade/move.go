package upgrade

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/etcd/etcdmove"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// wanted returns the configuration that an input gives a cluster, and the changes in it.
func (in *ApplyInput) wanted(from *config.Cluster) (*config.Cluster, []rollout.Change, error) {
	to := rollout.Merge(from, in.Given, in.Kinds)
	if in.MoveEtcd && (from.Datastore != nil || !slices.Contains(in.Kinds, kubeadm.KindCluster)) {
		return nil, nil, faults.CodeUsage.Fault("--move-etcd needs a cluster with etcd, and a ClusterConfiguration", nil, "start from: hactl config print cluster")
	}
	if in.MoveEtcd && from.Etcd.External != nil {
		to.Etcd = in.Given.Etcd
	}
	changes, err := rollout.Compare(from, to)
	if err != nil {
		return nil, nil, err
	}
	judged, moves := changes, (from.Etcd.External == nil) != (to.Etcd.External == nil)
	if moves && in.MoveEtcd {
		judged, moves = rollout.BesidesEtcd(changes), false
	}
	if rollout.WidensPods(from, to) { // a phase refuses that for other pod networks
		judged = rollout.BesidesPodSubnet(judged)
	}
	return to, changes, rollout.Refuse(judged, moves)
}

// judgeSwitch refuses a manifest that takes the API server between this node's member and an external
// etcd, unless both have the same data.
func (x *session) judgeSwitch(ctx context.Context, now, next *corev1.Pod) error {
	local, external := app.EtcdOfServer(now), app.EtcdOfServer(next)
	inwards := etcdmove.IsLocal(external.Endpoints)
	if etcdmove.IsLocal(local.Endpoints) == inwards || len(local.Endpoints) == 0 || len(external.Endpoints) == 0 {
		return nil
	}
	if inwards {
		local, external = external, local
	}
	return etcdmove.JudgeSwitch(ctx, local.Endpoints[0], external.Endpoints, inwards, func(ctx context.Context) (etcd.Store, func() error, error) {
		return x.m.DialStore(ctx, x.m.Host, external)
	})
}
