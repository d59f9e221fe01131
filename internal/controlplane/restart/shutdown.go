package restart

import (
	"context"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/etcd/etcdservice"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// Shutdown ends the control plane as gracefully as Restart does, but stops the kubelet first, so
// that nothing starts again. The kubelet may be stopped after an error, too.
func (r *Restarter) Shutdown(ctx context.Context) error {
	cl, withEtcd := r.survey(ctx), r.runsEtcd(ctx)
	if err := r.mayStop(ctx, cl, r.hasMember(ctx)); err != nil {
		return err
	}
	ctx, end, err := r.takeTurn(ctx, cl, withEtcd)
	if err != nil {
		return err
	}
	defer end()
	if err := r.Host.Services().Stop(ctx, config.KubeletUnit); err != nil {
		return err
	}
	for _, c := range leading {
		if _, _, err := r.stopLeader(ctx, cl, c, nil); err != nil {
			return err
		}
	}
	if _, err := r.stop(ctx, cl, apiServer, nil); err != nil || !withEtcd {
		return err
	}
	if err := r.moveLeader(ctx); err != nil {
		workflow.Report(ctx, "etcd elects a new leader: "+err.Error())
	}
	_, err = r.stop(ctx, cl, etcdPod, nil)
	return err
}

// hasMember also counts a member that another installer runs as a service, which a reboot stops too.
func (r *Restarter) hasMember(ctx context.Context) bool {
	return r.runsEtcd(ctx) || etcdservice.Find(ctx, r.Host) != nil
}

func (r *Restarter) runsEtcd(ctx context.Context) bool {
	return nodefiles.Any(ctx, r.Host, staticpod.Path(config.ManifestsDir, etcdPod))
}
