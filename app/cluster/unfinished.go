package cluster

import (
	"maps"
	"slices"

	"github.com/hactl/hactl/app/cluster/internal/advice"
	"github.com/hactl/hactl/app/cluster/internal/observe"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

// unfinished returns how to end the operations that the hosts report, except for one host. The commands come from
// this hactl's own table, because a host does not say what the operator runs. Damage has the marks that cannot be read.
func unfinished(seen *observe.Examination, except string) (list []nodeinfo.Action) {
	for _, name := range slices.Sorted(maps.Keys(seen.Hosts)) {
		facts := seen.Hosts[name]
		if facts == nil || name == except || facts.Busy != "" {
			continue
		}
		for _, rule := range state.Rules() {
			isOpen := func(p nodeinfo.Pending) bool { return p.Operation == string(rule.Op) && p.Unreadable == "" }
			if rule.Op != state.Check && slices.ContainsFunc(facts.Pending, isOpen) {
				list = append(list, endOf(rule, name))
			}
		}
	}
	return list
}

func endOf(rule state.Rule, host string) nodeinfo.Action {
	what := host + ": " + rule.Title + " is not finished"
	switch rule.Op {
	case state.Maintenance:
		return nodeinfo.Operator.Run(what, advice.On(host, rule.Finish))
	case state.Move, state.Creation:
		return nodeinfo.Operator.Run(what, "hactl cluster apply")
	}
	return nodeinfo.Operator.Run(what+"; see what ends it, under pending", advice.On(host, "hactl node facts"))
}
