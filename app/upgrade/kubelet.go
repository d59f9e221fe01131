package upgrade

import (
	"context"
	"runtime"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/download"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/upgrade/obstacle"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/machine/prepare"
	"github.com/hactl/hactl/phases/node/kubelet"
)

func migrationTask(s *common) *kubelet.Migration {
	return &kubelet.Migration{Task: &s.Kubelet, API: s.survey.API, Limit: s.config.Timeouts.KubernetesAPI}
}

func downloadPhase() workflow.Phase[Upgrading] {
	p := workflow.Lift(prepare.KubeletPhase(), func(s *Upgrading) *prepare.Task { return s.download })
	p.Skip = skipIf("not requested: --replace-kubelet", func(s *Upgrading) bool { return s.download == nil })
	return p
}

// downloadTask returns nil unless the kubelet is to be fetched.
func (x *session) downloadTask(c *config.Cluster, in UpgradeInput) (*prepare.Task, error) {
	if !in.ReplaceKubelet {
		return nil, nil
	}
	source, err := download.New(in.Mirror, x.m.Host, x.m.Downloads)
	return prepare.Task{
		Host: x.m.Host, Cluster: c, Arch: runtime.GOARCH, Programs: x.m.Programs,
		Source: source, Checksums: in.Checksums, DryRun: x.m.Files != nil,
	}.ForUpgrade(), err
}

// kubeletCheck is the preflight check KubeletSettings. It also judges a kubelet that is only
// installed, because any restart starts it.
func (s *Upgrading) kubeletCheck() faults.Check {
	return faults.Check{Name: "KubeletSettings", Run: func(ctx context.Context) error {
		next := s.target
		if s.Kubelet.Program == nil {
			next, _ = kubelet.Installed(ctx, s.Kubelet.Host) // check KubeletVersion reports why not
		}
		return s.kubeletObstacles(ctx, s.target, s.Kubelet.Running(ctx, s.survey.API), next)
	}}
}

// kubeletObstacles returns why a kubelet would not start with the files that this node has after
// an upgrade of the cluster to a version.
func (s *Upgrading) kubeletObstacles(ctx context.Context, clusterVersion, from, to string) error {
	if from == "" || config.Minor(from) == config.Minor(to) {
		return nil
	}
	task, cluster := s.Kubelet, *s.Kubelet.Cluster
	cluster.SetVersion(clusterVersion)
	cluster.Emulate("")
	task.Host, task.Cluster, task.Program, task.Healthy = host.NewOverlay(task.Host), &cluster, nil, assumeHealthy
	list := []workflow.Phase[kubelet.Migration]{
		kubelet.FlagsPhase(),
		workflow.Lift(kubelet.ConfigPhase(), func(m *kubelet.Migration) *kubelet.Task { return m.Task }),
	}
	if err := workflow.Run(ctx, list, &kubelet.Migration{Task: &task}, workflow.Options{}); err != nil {
		return err
	}
	return obstacle.Kubelet(ctx, task.Host, from, to)
}

// assumeHealthy is the probe of a kubelet whose restart was only pretended.
func assumeHealthy(context.Context, string) error { return nil }
