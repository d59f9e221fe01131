package cluster

import (
	"maps"
	"slices"

	"github.com/hactl/hactl/app/cluster/advice"
	"github.com/hactl/hactl/app/cluster/observe"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

// unfinished returns how to end the operations that the hosts report, except for one host. The commands come from
// this hactl's own table, because a host does not say what the operator runs. Damage has the marks that cannot be read.
func unfinished(seen *observe.Examination, except string) (list []faults.Action) {
	for _, name := range slices.Sorted(maps.Keys(seen.Hosts)) {
		facts := seen.Hosts[name]
		if facts == nil || name == except || facts.Busy != "" {
			continue
		}
		for _, rule := range state.Rules() {
			isOpen := func(p nodeinfo.Pending) bool { return p.Operation == string(rule.Op) && p.Unreadable == "" }
			if rule.Op != state.Check && rule.Op != state.ClusterRecovery && slices.ContainsFunc(facts.Pending, isOpen) {
				list = append(list, endOf(rule, name))
			}
		}
	}
	return list
}

// addRecovery puts an unfinished recovery in the place of all advice, which would work against it.
func (r *StatusResult) addRecovery(seen *observe.Examination) {
	r.Recovery = seen.Obstacle
	if r.Split = seen.Split; r.Split != nil {
		r.SplitFix = r.Recovery.Fix.Texts()
	}
	for _, h := range r.Hosts {
		h.Fix = nil
		if facts := seen.Hosts[h.Name]; facts != nil && facts.StoppedByRecovery && facts.Recovery != nil {
			h.Problem = "stopped by the recovery"
		}
	}
	if r.Cluster != nil && r.Cluster.Report != nil {
		r.Cluster.Healthy = false
		r.Cluster.Findings = []faults.Finding{*r.Recovery}
		r.Cluster.Advice = nil
	}
}

func endOf(rule state.Rule, host string) faults.Action {
	what := host + ": " + rule.Title + " is not finished"
	switch rule.Op {
	case state.Maintenance:
		return faults.Operator.Run(what, advice.On(host, rule.Finish))
	case state.Move, state.Creation:
		return faults.Operator.Run(what, "hactl cluster apply")
	}
	return faults.Operator.Run(what+"; see what ends it, under pending", advice.On(host, "hactl node facts"))
}
