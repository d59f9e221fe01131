package status

import (
	"context"

	"github.com/hactl/hactl/phases"
	podcheck "github.com/hactl/hactl/phases/check"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/podnetwork"
	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/phases/shared/drain"
)

func (x *session) failingPods(ctx context.Context, api kube.API, _ []health.Node) []phases.Finding {
	findings := podcheck.FailingPods(ctx, api, x.m.Now())
	if ctx.Err() != nil {
		x.late.Store(true)
	}
	return findings
}

func (x *session) unreachableKubelets(ctx context.Context, api kube.API, nodes []health.Node) []phases.Finding {
	var ready []string
	for _, n := range nodes {
		if n.Ready {
			ready = append(ready, n.Name)
		}
	}
	return podcheck.UnreachableKubelets(ctx, api, ready, x.limit)
}

// policiesCheck says where NetworkPolicies are not enforced.
func (x *session) policiesCheck() check {
	var found podnetwork.Enforcement
	return check{
		readObjects: func(ctx context.Context, api kube.API) []phases.Finding {
			found = podnetwork.ReadEnforcement(ctx, api, x.m.Now())
			if x.onNode() && x.in.Kubeconfig == "" && podnetwork.HasPolicyRules(ctx, x.m.Host) {
				found.NoteLeftRules()
			}
			return nil
		},
		report: func(_ context.Context, s *health.Status) {
			s.NetworkPolicies = string(found.State)
			s.PolicyEnforcer = found.Other
			s.Findings = append(s.Findings, found.Findings...)
			s.Advice = append(s.Advice, found.Advice...)
		},
	}
}

// awaitedCheck lists the drained nodes whose workloads no run has seen back yet.
func awaitedCheck() check {
	var nodes []string
	return check{
		readObjects: func(ctx context.Context, api kube.API) []phases.Finding {
			drains, _ := drain.Remembered(ctx, api) // each drain asks again, and fails without an answer
			for _, d := range drains {
				nodes = append(nodes, d.Node)
			}
			return nil
		},
		report: func(_ context.Context, s *health.Status) { s.Awaited = nodes },
	}
}
