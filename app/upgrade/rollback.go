package upgrade

import (
	"context"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/node/kubelet"
	"github.com/hactl/hactl/phases/upgrade"
)

// Rollback is Upgrade to the version that this control plane had before its last upgrade. It
// ignores in.Version.
func Rollback(ctx context.Context, a *app.App, in UpgradeInput, title func(string), notify func(workflow.Event)) (*UpgradeResult, error) {
	cmd := applyCommand()
	o, err := app.Options(cmd.phases, in.Only, in.Config.SkipPhases, notify, a.Now)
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
	r, err := x.upgrade(ctx, in, cmd, o)
	if r != nil {
		r.rolledBack = true
	}
	return r, err
}

func backupPhase() phase {
	p := workflow.Lift(upgrade.BackupPhase(), func(s *common) *upgrade.Backup { return &s.backup })
	p.Skip = skipIf("a dry run changes nothing", func(s *common) bool { return s.dryRun })
	return p
}

func (x *session) backupTask(s *common) upgrade.Backup {
	return upgrade.Backup{
		Task: &s.pods, Now: x.m.Now,
		KubeletChanges: func(ctx context.Context) (bool, error) {
			state, err := kubelet.ConfigPhase().Observe(ctx, &s.Kubelet)
			return state != workflow.Done, err
		},
		Dial: func(ctx context.Context, endpoints []string) (upgrade.Source, func() error, error) {
			return x.m.DialSource(ctx, x.m.Host, app.StackedCredentials(s.config.Cluster.CertificatesDir), endpoints)
		},
	}
}
