package status

import (
	"context"
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/health"
)

// guardCheck advises of the rules against strangers that an older flannel lacks. It needs the cluster's origin.
func guardCheck() check {
	var pod struct {
		settings      vxlanguard.Settings
		version       string
		rangesChanged bool
	}
	return check{
		readObjects: func(ctx context.Context, api kube.API) []faults.Finding {
			set := &appsv1.DaemonSet{ObjectMeta: inSystem(podnetwork.ObjectName)}
			if api.Get(ctx, set) == nil && len(set.Spec.Template.Spec.Containers) > 0 {
				pod.settings = vxlanguard.SettingsOf(&set.Spec.Template.Spec)
				pod.version = textfile.Foreign(podnetwork.VersionOf(set.Spec.Template.Spec.Containers[0].Image))
				pod.rangesChanged, _ = podnetwork.ServiceRangesChanged(ctx, api, &set.Spec.Template.Spec) // other checks name a failing API
			}
			return nil
		},
		report: func(_ context.Context, s *health.Status) {
			if pod.version != "" {
				s.Advice = s.Advice.And(missingGuards(pod.settings, pod.version, s.Origin)...)
			}
			s.ServiceRangesChanged = pod.rangesChanged
			if pod.rangesChanged {
				s.Advice = s.Advice.And("the ServiceCIDRs have changed, and machines outside the cluster can route to the ClusterIPs " +
					"of an added one; apply the file, or run " + updateOf(pod.version))
			}
		},
	}
}

func updateOf(version string) string {
	return "on a control plane: hactl node update flannel=" + version
}

func missingGuards(have vxlanguard.Settings, version string, origin defaults.Origin) (advice []string) {
	update := updateOf(version)
	if have.HasUnknownSenders() {
		advice = append(advice, "any machine can send into flannel's tunnel, because "+vxlanguard.SendersVariable+
			` of its DaemonSet is not "nodes", or "nodes," and addresses; see: hactl help install.md who-reaches-pods`)
	}
	switch defaults.TunnelSenders.Decide(defaults.Situation{Origin: origin, IsChosen: have.Senders != ""}) {
	case defaults.Apply:
		advice = append(advice, "any machine can send into flannel's tunnel; to admit only the nodes, apply the file, or run "+update)
	case defaults.Advise:
		advice = append(advice, "any machine can send into flannel's tunnel; to admit only the nodes, run "+update)
	}
	if defaults.ClosedRoutes.Decide(defaults.Situation{Origin: origin, IsChosen: have.Routes != ""}) == defaults.Advise {
		advice = append(advice, "machines outside the cluster can route to pods and ClusterIPs; list those that may, or [], as "+
			"routeToPodsFrom in the file, or run "+update+" --route-to-pods-from none")
	}
	return advice
}

// reportOpenTunnel speaks only of this node. hactl cluster asks each host itself.
func (x *session) reportOpenTunnel(ctx context.Context, s *health.Status) {
	s.Advice = s.Advice.And(OpenTunnels(map[string]nodeinfo.Guard{"this node": x.m.Guard(ctx)})...)
}

// OpenTunnels advises of the nodes whose flannel admits any sender on purpose.
func OpenTunnels(nodes map[string]nodeinfo.Guard) (advice []string) {
	var sharing, trying, unheard []string
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		g := nodes[name]
		if g.SharesPort {
			sharing = append(sharing, name)
		}
		if len(g.Unheard) > 0 {
			trying = append(trying, name)
		}
		for _, address := range g.Unheard {
			unheard = append(unheard, textfile.Foreign(address))
		}
	}
	const isOpen = "any machine can send into flannel's tunnel on "
	if len(sharing) > 0 {
		advice = append(advice, isOpen+report.Names(sharing, report.Most)+", because another tunnel there uses 8472/udp; "+
			"let a firewall admit that port only from the peers of both")
	}
	if len(trying) > 0 {
		slices.Sort(unheard)
		advice = append(advice, isOpen+report.Names(trying, report.Most)+", until a packet arrives there from "+
			report.Names(slices.Compact(unheard), report.Most)+"; if no node is down, see: hactl help install.md who-reaches-pods")
	}
	return advice
}
