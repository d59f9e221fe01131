package upgrade

import (
	"cmp"
	"context"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/upgrade"
)

// UpgradePlan compares the cluster with another version of Kubernetes. It changes nothing.
// An empty in.Version means the newest release that this hactl can install.
func UpgradePlan(ctx context.Context, a *app.App, in UpgradeInput, notify func(phases.Event)) (*upgrade.Plan, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	x, err := connect(ctx, a, m, in.Kubeconfig, eventsOnly(notify))
	if err != nil {
		return nil, err
	}
	in.Version = cmp.Or(in.Version, config.DefaultVersion)
	c, err := upgradeConfig(ctx, m, in, x.own, notify)
	if err != nil {
		return nil, err
	}
	v, err := survey(m, in.Kubeconfig).All(ctx)
	if err != nil {
		return nil, err
	}
	p, err := upgrade.NewPlan(ctx, m.API, v, &c.Cluster, c.Node.Name, in.Config.Etcd)
	if err != nil {
		return nil, err
	}
	now, err := compare(ctx, a, in.Kubeconfig, target{}, silent())
	if err != nil {
		p.Warnings = append(p.Warnings, "changes by hand are not known: "+err.Error())
		return p, ctx.Err()
	}
	for _, it := range now.Differences {
		p.ByHand = append(p.ByHand, it.Name)
	}
	return p, nil
}
