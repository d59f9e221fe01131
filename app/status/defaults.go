package status

import (
	"context"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/autorenew"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/phases/publish"
	"github.com/hactl/hactl/phases/shared/unasked"
)

// originCheck says who has created the cluster, on which its defaults depend.
func originCheck() check {
	var origin defaults.Origin
	return check{
		urgent: true,
		readObjects: func(ctx context.Context, api kube.API) []phases.Finding {
			origin = unasked.Origin(ctx, api)
			return nil
		},
		report: func(_ context.Context, s *health.Status) { s.Origin = origin },
	}
}

// renewalCheck says why no timer renews the certificates of this node, unless someone has chosen that.
func (x *session) renewalCheck() check {
	var cluster *config.Cluster
	return check{
		readObjects: func(ctx context.Context, api kube.API) []phases.Finding {
			if stored, err := publish.FetchCluster(ctx, api); err == nil && publish.FetchOwn(ctx, api, x.limit, stored) == nil {
				cluster = stored
			}
			return nil
		},
		report: func(ctx context.Context, s *health.Status) {
			switch {
			case unasked.State(ctx, x.m.Host, defaults.Renewal) == nodeinfo.DefaultFailed:
				s.Findings = append(s.Findings, autorenew.NotInstalled(s.Node))
			case cluster != nil && x.m.DecideRenewal(ctx, cluster, s.Origin) != defaults.Leave:
				s.Advise(nodeinfo.Here.Run("no timer renews the certificates of this node", "hactl certs auto enable"))
			}
		},
	}
}
