package restart

import (
	"context"
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/etcd/etcdservice"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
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
	components := slices.DeleteFunc(staticpods.Components(), func(c string) bool { return c == etcdPod && !withEtcd })
	down, err := r.stopAll(ctx, cl, components)
	down.show()
	return err
}

// hasMember also counts a member that another installer runs as a service, which a reboot stops too.
func (r *Restarter) hasMember(ctx context.Context) bool {
	return r.runsEtcd(ctx) || etcdservice.Find(ctx, r.Host) != nil
}

func (r *Restarter) runsEtcd(ctx context.Context) bool {
	return nodefiles.Any(ctx, r.Host, staticpod.Path(config.ManifestsDir, etcdPod))
}
