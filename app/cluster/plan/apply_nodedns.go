package plan

import (
	"cmp"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// restoreNodeDNS adds the stage for the DNS pods of the nodes, if these are not as fast failover asks for, or
// if the nodes that come and go change that.
func (a *applier) restoreNodeDNS() {
	cluster := cmp.Or(a.Now().Config, &a.Spec.Cluster)
	dns := cmp.Or(a.Now().Status.NodeDNS, &nodeinfo.NodeDNS{})
	isFast := cluster.Failover == config.FailoverFast
	nodes := len(a.joined(spec.ControlPlane, spec.Worker))
	for name := range a.Nodes {
		if !a.members[name] && !a.HostNamed(name).Absent {
			nodes++
		}
	}
	leftOut := failover.WhyNoDNS(cluster, nodes)
	var reason string
	switch {
	case len(dns.Differences) > 0:
		reason = textfile.Foreign(dns.Differences[0])
	case isFast && leftOut != failover.WhyNoDNS(cluster, len(a.Nodes)):
		reason = cmp.Or(leftOut, "the cluster is small enough for them again")
	}
	if isFast && leftOut != "" {
		a.note("%s", failover.NoDNS(leftOut))
	}
	a.noteDNSCollisions(dns)
	if reason == "" || a.refused() {
		return
	}
	restore := hactl(a.lead, "init", "phase", "addon", failover.DNSPhase).does(step.AffectsPods)
	stage := step.Stage{Name: "DNS pods of the nodes", Summary: "DNS pods of the nodes", Pace: step.Serial}
	isUnwanted := !isFast || leftOut != "" || dns.LeftOut != ""
	if isUnwanted {
		restore = restore.Changing(a.removalOfNodeDNS()...)
	}
	a.add(stage, task(a.lead, reason, restore))
}

// noteDNSCollisions leaves each collision to the user: the rule is theirs, and without the DaemonSet, the loss of
// a host would fail lookups.
func (a *applier) noteDNSCollisions(dns *nodeinfo.NodeDNS) {
	origin := advice.Origin{Speaker: a.lead.Name, ControlPlanes: []string{a.lead.Name}}
	for _, c := range dns.Collisions {
		what := textfile.Foreign(c.What) + "; " + textfile.Foreign(c.Effect)
		if !dns.Installed {
			what = failover.NoDNS(what)
		}
		for _, fix := range origin.Fixes(faults.Offer(c.Fix())) {
			a.note("%s; %s", what, fix)
		}
	}
}

func (a *applier) removalOfNodeDNS() []step.Change {
	if dns := a.Now().Status.NodeDNS; dns == nil || !dns.Installed {
		return nil
	}
	return []step.Change{{Kind: step.Removes, What: "DaemonSet kube-system/" + failover.DNSName}}
}
