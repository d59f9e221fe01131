package bootstrap

import (
	"context"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/templates/staticpod"
)

// disableProfiling turns off the profiling endpoints of a new cluster's components,
// which are on by default (CIS Kubernetes Benchmark 1.2.15, 1.3.2 and 1.4.1). As
// extra arguments in the uploaded configuration, they are off on all control
// planes, whichever tool joins them. A user's own value is kept, and so are the
// settings of a control plane that this node has already.
func disableProfiling(ctx context.Context, m *app.Machine, c *config.Cluster) error {
	const flag = "profiling"
	live, err := nodefiles.Cluster(ctx, m.Host, c.CertificatesDir)
	if err != nil {
		return err
	}
	if live == nil {
		live = &config.Cluster{}
	}
	for name, components := range map[string][2]*config.Component{
		"apiServer":         {&c.APIServer, &live.APIServer},
		"controllerManager": {&c.ControllerManager, &live.ControllerManager},
		"scheduler":         {&c.Scheduler, &live.Scheduler},
	} {
		wanted, existing := components[0], components[1]
		begun := len(existing.ExtraArgs) > 0
		_, off := staticpod.Extra(existing.ExtraArgs, flag)
		if r := m.Record; !begun && r != nil && r.Use != nodefiles.UseJoin { // of an init, or the start of a restore
			begun, off = true, r.Config["clusterConfiguration."+name+".extraArgs["+flag+"].value"] != ""
		}
		if _, set := staticpod.Extra(wanted.ExtraArgs, flag); !set && (off || !begun) {
			wanted.ExtraArgs = append(wanted.ExtraArgs, config.Arg{Name: flag, Value: "false"})
		}
	}
	return nil
}
