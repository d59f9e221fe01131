package upgrade

import (
	"context"
	"errors"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/upgrade"
)

// UpgradePlan compares the cluster with another version of Kubernetes. It changes nothing.
// An empty in.Version means the newest release that this hactl can install.
func UpgradePlan(ctx context.Context, a *app.App, in UpgradeInput, notify func(workflow.Event)) (*upgrade.Plan, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	x, err := connect(ctx, a, m, in.Kubeconfig, eventsOnly(notify))
	if err != nil {
		return nil, err
	}
	if in.Version == "" { // the newest patch release of the default, or of a later version that runs
		in.Version = release.DefaultLabel()
		if own := ownVersion(ctx, m); release.Older(release.Default().Minor(), config.Minor(own)) {
			in.Version = "stable-" + config.Minor(own)
		}
	}
	c, err := x.applyConfig(ctx, in)
	if err != nil {
		return nil, err
	}
	// Whoever may not read the addons gets a plan without them.
	_, _ = addons.LeaveForeign(ctx, m.API, &c.Cluster)
	v, err := survey(m, in.Kubeconfig).All(ctx)
	if err != nil {
		return nil, err
	}
	start := upgrade.Start{Node: c.Node.Name, WithEtcd: in.Config.Etcd, FixesEtcd: x.mayFixEtcd(ctx, c.Cluster, in)}
	p, err := upgrade.NewPlan(ctx, m.API, v, &c.Cluster, start)
	if err != nil {
		return nil, err
	}
	if in.Version = c.Cluster.Version; len(p.Path) > 0 {
		in.Version = p.Path[0].Version
	}
	if err := rehearse(ctx, a, in, p, v.Newest()); err != nil {
		p.Report(0, faults.Warningf("what else is in the way is not known: %v", err))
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

// rehearse adds to a plan what the first hop would keep on this node, and what is in the way.
func rehearse(ctx context.Context, a *app.App, in UpgradeInput, p *upgrade.Plan, from string) error {
	m := app.NewMachine(a.Ports, true)
	defer m.Close()
	x, err := connect(ctx, a, m, in.Kubeconfig, silent())
	if err != nil {
		return err
	}
	if err := m.LoadJournal(ctx); err != nil {
		return err
	}
	s, err := x.applyTasks(ctx, in)
	if err != nil {
		return err
	}
	p.Kept = s.edits.Kept()
	problems := s.conflicts(ctx)
	if !s.pods.Worker {
		problems = errors.Join(problems, upgrade.GuardPhase().Apply(ctx, &s.pods), addons.AdmissionCheck(&s.addons).Run(ctx))
	}
	if len(p.Path) > 0 && x.rises(ctx, &s.config.Cluster) {
		problems = errors.Join(problems, x.etcdSpreadCheck(&s.config.Cluster).Run(ctx))
	}
	p.Report(0, problems)
	return x.findObstacles(ctx, s, p, from)
}
