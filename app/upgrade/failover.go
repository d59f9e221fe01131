package upgrade

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// holdFailover keeps the second step of a change of failover out of a configuration while Ready nodes lack the
// first. It returns the changes that are left. The way back to the previous configuration is always open.
func (x *session) holdFailover(ctx context.Context, from, to *config.Cluster, changes []rollout.Change) ([]rollout.Change, error) {
	if failover.LevelOf(from) != failover.Kubelets || failover.LevelOf(to) == failover.Kubelets {
		return changes, nil
	}
	latest, err := rollout.Read(ctx, x.m.API, apiLimit())
	if err != nil {
		return nil, err
	}
	before, err := latest.Configuration()
	if err != nil || before == nil || failover.LevelOf(before) == failover.LevelOf(to) {
		return changes, err
	}
	var nodes corev1.NodeList
	if err := kube.Patient(x.m.API, apiLimit()).List(ctx, &nodes, "", ""); err != nil {
		return nil, err
	}
	isBehind := func(n corev1.Node) bool {
		current, _ := latest.Has(&n)
		return !current && kube.NodeReady(n)
	}
	if !slices.ContainsFunc(nodes.Items, isBehind) {
		return changes, nil
	}
	failover.Hold(to)
	return rollout.Compare(from, to)
}
