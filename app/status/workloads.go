package status

import (
	"context"
	"slices"

	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/drain"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/health"
	podcheck "github.com/hactl/hactl/phases/health/check"
)

// signalsCheck reads what the kubelets report of the pods of the network, of DNS and of the control plane.
func (x *session) signalsCheck() check {
	var network, components podcheck.Signals
	return check{
		readNodes: func(ctx context.Context, api kube.API, _ []health.Node) []faults.Finding {
			network = podcheck.FailingPods(ctx, api, x.m.Now())
			if x.in.Diagnose { // a run goes by what the components answer themselves
				components = podcheck.FailingComponents(ctx, api, x.m.Now())
			}
			if ctx.Err() != nil {
				x.late.Store(true)
			}
			return network.Findings
		},
		report: func(_ context.Context, s *health.Status) {
			s.Starting = slices.Concat(s.Starting, network.Starting, components.Starting)
			for _, f := range components.Findings {
				saysMore := func(other faults.Finding) bool { return other.Code == faults.MachineDown && other.Node == f.Node }
				if !slices.ContainsFunc(s.Findings, saysMore) {
					s.Findings = append(s.Findings, f)
				}
			}
		},
	}
}

func (x *session) unreachableKubelets(ctx context.Context, api kube.API, nodes []health.Node) []faults.Finding {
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
		readObjects: func(ctx context.Context, api kube.API) []faults.Finding {
			found = podnetwork.ReadEnforcement(ctx, api, x.m.Now())
			if x.onNode() && x.in.Kubeconfig == "" && podnetwork.HasPolicyRules(ctx, x.m.Host) {
				found.NoteLeftRules()
			}
			return nil
		},
		report: func(_ context.Context, s *health.Status) {
			s.NetworkPolicies = string(found.State)
			s.PolicyEnforcer = found.Other
			s.Starting = append(s.Starting, found.Starting...)
			s.Findings = append(s.Findings, found.Findings...)
			s.Advice = s.Advice.And(found.Advice...)
		},
	}
}

// awaitedCheck lists the drained nodes whose workloads no run has seen back yet.
func awaitedCheck() check {
	var nodes []string
	return check{
		readObjects: func(ctx context.Context, api kube.API) []faults.Finding {
			drains, _ := drain.Remembered(ctx, api) // each drain asks again, and fails without an answer
			for _, d := range drains {
				nodes = append(nodes, d.Node)
			}
			return nil
		},
		report: func(_ context.Context, s *health.Status) { s.Awaited = nodes },
	}
}
