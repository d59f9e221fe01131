package bootstrap

import (
	"context"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/port/cri"
	"github.com/hactl/hactl/phases/preflight"
)

// Images lists the images that a control-plane node needs. A version label
// is looked up; a warning reports a failure.
func Images(ctx context.Context, a *app.App, c *config.Init) (list, warnings []string, err error) {
	if err := completeCluster(ctx, a.Ports, c, func(e phases.Event) { warnings = append(warnings, e.Reason) }); err != nil {
		return nil, warnings, err
	}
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
func completeCluster(ctx context.Context, p app.Ports, c *config.Init, notify func(phases.Event)) (err error) {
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
func PullImages(ctx context.Context, a *app.App, c *config.Init, notify func(phases.Event)) ([]string, error) {
	list, warnings, err := Images(ctx, a, c)
	for _, w := range warnings {
		notify(a.Warning(w))
	}
	if err != nil {
		return nil, err
	}
	return PullNamedImages(ctx, a, c.Node.CRISocket, list, notify)
}

// PullNamedImages is PullImages for a list. Without a socket, it looks for the runtime.
func PullNamedImages(ctx context.Context, a *app.App, socket string, list []string, notify func(phases.Event)) (_ []string, err error) {
	if socket == "" {
		if socket, err = cri.Detect(ctx, a.Host); err != nil {
			return nil, err
		}
	}
	runtime, hangUp := a.DialRuntime(socket)
	defer hangUp()
	t := &preflight.Task{Runtime: runtime, Images: list}
	return list, phases.Run(ctx, []phases.Phase[preflight.Task]{preflight.ImagesPhase()}, t, phases.Options{Notify: notify})
}
