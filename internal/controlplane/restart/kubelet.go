package restart

import (
	"context"
	"errors"
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/templates/staticpod"
)

// RestartKubelet restarts the kubelet after one of another minor version was installed.
// That one replaces all static pods when it starts, because it computes other UIDs for them
// (kubernetes v1.37, pkg/kubelet/config/common.go, applyDefaults). So they end before that,
// one after the other, and clients do not notice. It returns when all of them work.
//
// It calls prepare after it has checked that the cluster can do without this node.
func (r *Restarter) RestartKubelet(ctx context.Context, prepare func(context.Context) error) error {
	components := slices.DeleteFunc(staticpods.Components(), func(c string) bool {
		return !nodefiles.Any(ctx, r.Host, staticpod.Path(config.ManifestsDir, c))
	})
	cl, err := r.prepare(ctx, components)
	if err == nil {
		err = prepare(ctx)
	}
	if err != nil {
		return err
	}
	withEtcd := slices.Contains(components, etcdPod)
	ctx, end, err := r.takeTurn(ctx, cl, withEtcd)
	if err != nil {
		return err
	}
	defer end()
	// A running kubelet would start the pods again.
	if err := r.Host.Services().Stop(ctx, config.KubeletUnit); err != nil {
		return err
	}
	show, list, err := r.stopAll(ctx, cl, withEtcd)
	defer show()
	workflow.Report(ctx, "starting the kubelet")
	err = errors.Join(err, r.Host.Services().Start(context.WithoutCancel(ctx), config.KubeletUnit))
	if err != nil {
		return err
	}
	return r.follow(ctx, cl, show, list...)
}

// stopAll ends all static pods, those first that need the others.
func (r *Restarter) stopAll(ctx context.Context, cl *cluster, withEtcd bool) (show func(), list []*stopped, err error) {
	show = func() {}
	for _, c := range leading {
		s, _, err := r.stopLeader(ctx, cl, c, nil)
		if err != nil {
			return show, nil, err
		}
		list = append(list, s)
	}
	if !withEtcd {
		s, err := r.stop(ctx, cl, apiServer, nil)
		return show, append([]*stopped{s}, list...), err
	}
	show, serving, err := r.stopServing(ctx, cl, nil)
	return show, append(serving, list...), err
}
