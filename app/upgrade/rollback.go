package upgrade

import (
	"context"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/kubelet"
	"github.com/hactl/hactl/phases/upgrade"
)

// Rollback is Upgrade to the version that this control plane had before its last upgrade. It
// ignores in.Version.
func Rollback(ctx context.Context, a *app.App, in UpgradeInput, title func(string), notify func(phases.Event)) (*UpgradeResult, error) {
	list := UpgradeApplyPhases()
	o, err := app.Options(list, in.Only, in.Config.SkipPhases, notify, a.Now)
	if err != nil {
		return nil, err
	}
	x, err := begin(ctx, a, "hactl upgrade rollback", in.access(), output{title, notify})
	if err != nil {
		return nil, err
	}
	defer x.close()
	cluster, err := fetchCluster(ctx, x.m, x.m.API, apiLimit(), silent().notify)
	if err != nil {
		return nil, err
	}
	if in.Version, err = upgrade.PreviousVersion(ctx, x.m.Host, cluster); err != nil {
		return nil, err
	}
	r, err := x.upgrade(ctx, in, list, o)
	if r != nil {
		r.rolledBack = true
	}
	return r, err
}

func backupPhase() phase {
	p := phases.Lift(upgrade.BackupPhase(), func(s *Upgrading) *upgrade.Backup { return &s.backup })
	p.Skip = skipIf("a dry run changes nothing", func(s *Upgrading) bool { return s.rollout.DryRun })
	return p
}

func (x *session) backupTask(s *Upgrading) upgrade.Backup {
	return upgrade.Backup{
		Task: &s.pods, Now: x.m.Now,
		KubeletChanges: func(ctx context.Context) (bool, error) {
			state, err := kubelet.ConfigPhase().Observe(ctx, &s.Kubelet)
			return state != phases.Done && !s.kubeletStays, err
		},
		Dial: func(ctx context.Context, endpoints []string) (upgrade.Source, func() error, error) {
			return x.m.DialSource(ctx, x.m.Host, app.StackedCredentials(s.config.Cluster.CertificatesDir), endpoints)
		},
	}
}
