package bootstrap

import (
	"context"
	"slices"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/machine/preflight"
)

// Images lists the images that a control plane of a new cluster needs. A version label
// is looked up; a warning reports a failure.
func Images(ctx context.Context, a *app.App, c *config.Init) (list, warnings []string, err error) {
	if err := completeCluster(ctx, a.Ports, c, func(e workflow.Event) { warnings = append(warnings, e.Reason) }); err != nil {
		return nil, warnings, err
	}
	a.PreferNewEtcd(&c.Cluster)
	return c.Cluster.Images(), warnings, nil
}

// workerImages are those without which a worker cannot become Ready.
func workerImages(c *config.Cluster) []string {
	if c.ProxyDisabled {
		return []string{c.PauseImage()}
	}
	return []string{c.Image("kube-proxy"), c.PauseImage()}
}

// completeCluster sets the defaults, validates the settings of the cluster, and looks up a
// version label.
func completeCluster(ctx context.Context, p app.Ports, c *config.Init, notify func(workflow.Event)) (err error) {
	c.Default()
	if problems := append(c.Cluster.Validate(), c.Cluster.InstallProblems()...); len(problems) > 0 {
		return &config.InvalidError{Problems: problems}
	}
	if c.Cluster.VersionIsLabel() {
		c.Cluster.Version, err = p.Version(ctx, c.Cluster.Version, notify)
	}
	return err
}

// PullImages pulls the images that a control-plane node needs and the
// machine lacks, all at the same time, and returns all that are needed. It
// is a use case of one phase.
func PullImages(ctx context.Context, a *app.App, c *config.Init, notify func(workflow.Event)) ([]string, error) {
	if err := completeCluster(ctx, a.Ports, c, func(e workflow.Event) { notify(a.Warning(e.Reason)) }); err != nil {
		return nil, err
	}
	t := &preflight.Task{}
	if back, hasChoice := etcdChoice(a.Ports, &c.Cluster); hasChoice {
		t.AllowFallback(c.Cluster.EtcdImage(), back)
	}
	t.Images = c.Cluster.Images()
	err := pull(ctx, a, c.Node.CRISocket, t, notify)
	return c.Cluster.Images(), err
}

// NamedImages are images to pull. Fallback, if set, stands in for the first if that cannot be had.
type NamedImages struct {
	Images   []string
	Fallback string
}

// PullNamedImages is PullImages for a list. Without a socket, it looks for the runtime.
func PullNamedImages(ctx context.Context, a *app.App, socket string, in NamedImages, notify func(workflow.Event)) ([]string, error) {
	t, pulled := &preflight.Task{Images: in.Images}, slices.Clone(in.Images)
	if in.Fallback != "" {
		t.AllowFallback(in.Images[0], preflight.Fallback{Image: in.Fallback, Take: func() { pulled[0] = in.Fallback }})
	}
	err := pull(ctx, a, socket, t, notify)
	return pulled, err
}

func pull(ctx context.Context, a *app.App, socket string, t *preflight.Task, notify func(workflow.Event)) (err error) {
	if socket == "" {
		if socket, err = cri.Detect(ctx, a.Host); err != nil {
			return err
		}
	}
	runtime, hangUp := a.DialRuntime(socket)
	defer hangUp()
	t.Runtime = runtime
	return workflow.Run(ctx, []workflow.Phase[preflight.Task]{preflight.ImagesPhase()}, t, workflow.Options{Notify: notify})
}
