package status

import (
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/defaults/unasked"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/certs/autorenew"
	"github.com/hactl/hactl/phases/health"
)

// originCheck says who has created the cluster, on which its defaults depend.
func originCheck() check {
	var origin defaults.Origin
	return check{
		urgent: true,
		readObjects: func(ctx context.Context, api kube.API) []faults.Finding {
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
		readObjects: func(ctx context.Context, api kube.API) []faults.Finding {
			if stored, err := publish.FetchCluster(ctx, api); err == nil && publish.FetchOwn(ctx, api, x.limit, stored) == nil {
				cluster = stored
			}
			return nil
		},
		report: func(ctx context.Context, s *health.Status) {
			isOff := slices.Contains(unasked.TurnedOff(ctx, x.m.WithAdoptions(ctx)), defaults.Renewal.Timer)
			switch {
			case isOff && cluster != nil && cluster.RenewCertificates == config.On:
				f := faults.Finding{What: "the renewal timer is disabled, although the configuration asks for it", Node: s.Node}
				f.Code = faults.ServiceFailing
				s.Findings = append(s.Findings, f.With(faults.Here.Run("", "systemctl enable --now "+defaults.Renewal.Timer)))
			case unasked.State(ctx, x.m.Host, defaults.Renewal) == nodeinfo.DefaultFailed:
				s.Findings = append(s.Findings, autorenew.NotInstalled(s.Node))
			case cluster != nil && x.m.DecideRenewal(ctx, cluster, s.Origin) != defaults.Leave:
				s.Advise(faults.Here.Run("no timer renews the certificates of this node", "hactl certs auto enable"))
			}
		},
	}
}

// wantedServices returns the services of this node without those whose default timer someone has turned off.
func (x *session) wantedServices(ctx context.Context) health.Services {
	list, _ := x.m.Services(ctx) // a user who cannot read the units still sees the cluster
	off := unasked.TurnedOff(ctx, x.m.Host)
	return slices.DeleteFunc(list, func(s health.Service) bool {
		return slices.Contains(off, strings.TrimSuffix(s.Name, ".service")+".timer")
	})
}
