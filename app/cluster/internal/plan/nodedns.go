package plan

import (
	"cmp"

	"github.com/hactl/hactl/app/cluster/internal/advice"
	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/failover"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
)

// restoreNodeDNS adds the stage for the DNS pods of the nodes, if these are not as fast failover asks for, or
// if the nodes that come and go change that.
func (b *builder) restoreNodeDNS() {
	cluster := cmp.Or(b.Now().Config, &b.Spec.Cluster)
	dns := cmp.Or(b.Now().Status.NodeDNS, &nodeinfo.NodeDNS{})
	isFast := cluster.Failover == config.FailoverFast
	nodes := len(b.joined(spec.ControlPlane, spec.Worker))
	for name := range b.Nodes {
		if !b.members[name] && !b.hostNamed(name).Absent {
			nodes++
		}
	}
	leftOut := failover.WhyNoDNS(cluster, nodes)
	var reason string
	switch {
	case len(dns.Differences) > 0:
		reason = phases.Foreign(dns.Differences[0])
	case isFast && leftOut != failover.WhyNoDNS(cluster, len(b.Nodes)):
		reason = cmp.Or(leftOut, "the cluster is small enough for them again")
	}
	if isFast && leftOut != "" {
		b.note("%s", failover.NoDNS(leftOut))
	}
	b.noteDNSCollisions(dns)
	if reason == "" || b.refused() {
		return
	}
	restore := hactl(b.lead, "init", "phase", "addon", failover.DNSPhase).does(step.AffectsPods)
	stage := step.Stage{Name: "DNS pods of the nodes", Summary: "DNS pods of the nodes", Pace: step.Serial}
	isUnwanted := !isFast || leftOut != "" || dns.LeftOut != ""
	if isUnwanted {
		restore = restore.Changing(b.removalOfNodeDNS()...)
	}
	b.add(stage, task(b.lead, reason, restore))
}

// noteDNSCollisions leaves each collision to the user: the rule is theirs, and without the DaemonSet, the loss of
// a host would fail lookups.
func (b *builder) noteDNSCollisions(dns *nodeinfo.NodeDNS) {
	origin := advice.Origin{Speaker: b.lead.Name, ControlPlanes: []string{b.lead.Name}}
	for _, c := range dns.Collisions {
		what := phases.Foreign(c.What) + "; " + phases.Foreign(c.Effect)
		if !dns.Installed {
			what = failover.NoDNS(what)
		}
		fixes, _ := origin.Fixes(nodeinfo.Split(c.Fix()))
		for _, fix := range fixes {
			b.note("%s; %s", what, fix)
		}
	}
}

// changesOfNodeDNS announces the removal of the DNS pods of the nodes, if a new configuration brings that along.
func (b *builder) changesOfNodeDNS(from, to *config.Cluster) []step.Change {
	dns := cmp.Or(b.Now().Status.NodeDNS, &nodeinfo.NodeDNS{})
	switchesOff := from.Failover == config.FailoverFast && to.Failover != config.FailoverFast
	isSuperfluous := dns.LeftOut != "" && len(dns.Differences) > 0
	if switchesOff || isSuperfluous {
		return b.removalOfNodeDNS()
	}
	return nil
}

func (b *builder) removalOfNodeDNS() []step.Change {
	if dns := b.Now().Status.NodeDNS; dns == nil || !dns.Installed {
		return nil
	}
	return []step.Change{{Kind: step.Removes, What: "DaemonSet kube-system/" + failover.DNSName}}
}
