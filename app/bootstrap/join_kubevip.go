package bootstrap

import (
	"context"
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/lb/holders"
	"github.com/hactl/hactl/internal/lb/kubevip"
	"github.com/hactl/hactl/internal/port/kube"
)

// checkKubeVIP warns if other control planes hold the endpoint with a static pod that this one lacks.
func (j *joiner) checkKubeVIP(ctx context.Context, api kube.API) error {
	c := j.config
	if holders.Static(ctx, j.Host, c.Node.Name) != nil {
		return nil
	}
	others, _ := holders.List(ctx, api, j.Now()) // another check reports an API that fails
	i := slices.IndexFunc(others, func(k holders.KubeVIP) bool {
		return k.DaemonSet == "" && k.Node != c.Node.Name && k.MayServe(c.Cluster.ControlPlaneEndpoint.Host)
	})
	if i < 0 {
		return nil
	}
	return faults.Warningf("%s holds the endpoint's address on the other control planes, but this one lacks it and cannot take over; "+
		"copy its manifest from %s on %s", kubevip.Name, config.ManifestsDir, others[i].Node)
}
