package status

import (
	"context"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/health"
)

func outdatedCheck() check {
	var pods []nodeinfo.OutdatedPods
	return check{
		readNodes: func(ctx context.Context, api kube.API, nodes []health.Node) []faults.Finding {
			pods = outdatedPods(ctx, api, nodes)
			return nil
		},
		report: func(_ context.Context, s *health.Status) { addOutdatedPods(s, pods) },
	}
}

func outdatedPods(ctx context.Context, api kube.API, nodes []health.Node) []nodeinfo.OutdatedPods {
	var unready []string
	for _, n := range nodes {
		if !n.Ready {
			unready = append(unready, n.Name)
		}
	}
	return addons.Outdated(ctx, api, unready)
}

// addOutdatedPods makes a finding only of a rollout that would not end by itself.
func addOutdatedPods(s *health.Status, list []nodeinfo.OutdatedPods) {
	s.OutdatedPods = list
	for _, pods := range list {
		what := "the pods of " + pods.DaemonSet + " are outdated on " + textfile.Foreign(report.Names(pods.Nodes, report.Most))
		if !pods.Stalled {
			s.Advice = s.Advice.And(what + "; Kubernetes is replacing them")
			continue
		}
		f := faults.Finding{Code: faults.RolloutStalled, What: what, Why: "their rollout waits for nodes that are not Ready"}
		s.Findings = append(s.Findings, f.With(faults.AnyControlPlane.Run("", "hactl upgrade node phase addon").OrFromFile("hactl cluster apply")))
	}
}
