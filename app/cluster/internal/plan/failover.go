package plan

import (
	"cmp"
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/report"
)

// holdFailover keeps the second step of a change of failover out of a configuration while a Ready node that this
// plan cannot reach lacks the first.
func (b *builder) holdFailover(from, to *config.Cluster) {
	if failover.LevelOf(from) != failover.Kubelets || failover.LevelOf(to) == failover.Kubelets {
		return
	}
	unfinished := b.State.Cluster.Status.Rollout
	var behind []string
	for _, n := range b.State.Cluster.Status.Nodes.Items {
		lacksFirstStep := b.configured || unfinished != nil && slices.Contains(unfinished.Remaining, n.Name)
		if n.Ready && lacksFirstStep && !b.members[n.Name] && !b.hostNamed(n.Name).Absent {
			behind = append(behind, n.Name)
		}
	}
	if len(behind) > 0 {
		failover.Hold(to)
		b.skip("the change of failover stops halfway", "the kubelets and the grace period change in turn, and this run does not reach "+
			report.Names(behind, report.Most), "on each of them: hactl node refresh", "then apply the file again")
	}
}

// restoreNodeDNS adds the stage for the DNS pods of the nodes, if these are not as fast failover asks for, or
// if the nodes that come and go change that.
func (b *builder) restoreNodeDNS() {
	cluster := cmp.Or(b.Now().Config, &b.Spec.Cluster)
	nodes := len(b.joined(spec.ControlPlane, spec.Worker))
	for name := range b.Nodes {
		if !b.members[name] && !b.hostNamed(name).Absent {
			nodes++
		}
	}
	leftOut := failover.WhyNoDNS(cluster, nodes)
	var reason string
	switch dns := b.Now().Status.NodeDNS; {
	case dns != nil && len(dns.Differences) > 0:
		reason = phases.Foreign(dns.Differences[0])
	case cluster.Failover == config.FailoverFast && leftOut != failover.WhyNoDNS(cluster, len(b.Nodes)):
		reason = cmp.Or(leftOut, "the cluster is small enough for them again")
	}
	if cluster.Failover == config.FailoverFast && leftOut != "" {
		b.note("%s", failover.NoDNS(leftOut))
	}
	if reason != "" && !b.refused() {
		restore := hactl(b.lead, "init", "phase", "addon", failover.DNSPhase).does(step.AffectsPods)
		b.add(step.Stage{Name: "DNS pods of the nodes", Summary: "DNS pods of the nodes", Pace: step.Serial}, task(b.lead, reason, restore))
	}
}
