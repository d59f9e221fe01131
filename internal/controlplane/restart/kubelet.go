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
	ctx, end, err := r.takeTurn(ctx, cl, slices.Contains(components, etcdPod))
	if err != nil {
		return err
	}
	defer end()
	// A pause would not do: a kubelet that came back early would end the API server undrained.
	if err := r.Host.Services().Stop(ctx, config.KubeletUnit); err != nil {
		return err
	}
	down, err := r.stopAll(ctx, cl, components)
	defer down.show()
	workflow.Report(ctx, "starting the kubelet")
	err = errors.Join(err, r.Host.Services().Start(context.WithoutCancel(ctx), config.KubeletUnit))
	if err != nil {
		return err
	}
	return r.follow(ctx, cl, down)
}
