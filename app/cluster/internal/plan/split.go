package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/internal/split"
	"github.com/hactl/hactl/phases"
)

// checkOneEtcd refuses a split, and data of etcd on hosts that are not meant to have any.
func (b *builder) checkOneEtcd() {
	members := MembersOf(b.Spec, b.State)
	if s := members.Split(); s != nil {
		b.fail(phases.CodeUnsafe.Fault(s.What(), s).With(members.Advice(s)...))
	}
	b.checkSame("etcd cluster", func(f *view.HostState) string { return f.Etcd.ClusterID })
}

// refuseSplit shows the sides to an operator who has not chosen one.
func (b *builder) refuseSplit(s *split.Split, from Snapshot) {
	members := MembersOf(b.Spec, b.State)
	fault := phases.CodeUnsafe.Fault(s.What(), s).With(members.Advice(s)...)
	if from.File != "" {
		fault.Fixes = append(fault.Fixes, "for that, leave out --snapshot", "or, "+goBackFix)
	}
	b.fail(fault)
}

// chosen returns the side that is left if --lost names all hosts of the others, and none of its own.
func (b *builder) chosen(s *split.Split) *split.Side {
	isLost := func(host string) bool { return slices.Contains(b.options.Lost, host) }
	for _, side := range s.Sides {
		others := s.Besides(side)
		if !slices.ContainsFunc(side.Hosts, isLost) && len(where(others, isLost)) == len(others) {
			return &side
		}
	}
	return nil
}

// kept returns the side that the operator keeps, by this command or by an interrupted one; nil if that is open.
func (b *builder) kept(s *split.Split) *split.Side {
	if side := b.chosen(s); side != nil {
		return side
	}
	side := MembersOf(b.Spec, b.State).begun(s)
	if side == nil || slices.ContainsFunc(b.hostsOf(*side), b.Lost) {
		return nil
	}
	return side
}

// hostsOf returns the hosts of a side, by name.
func (b *builder) hostsOf(side split.Side) []spec.Host {
	hosts := where(b.Spec.Hosts, func(h spec.Host) bool { return slices.Contains(side.Hosts, h.Name) })
	slices.SortFunc(hosts, func(x, y spec.Host) int { return strings.Compare(x.Name, y.Name) })
	return hosts
}

// keepSide ends a split: the hosts of the other sides join the kept one.
func (b *builder) keepSide(s *split.Split, kept split.Side) {
	losing := where(s.Sides, func(side split.Side) bool { return side.Hosts[0] != kept.Hosts[0] })
	haveServed := slices.ContainsFunc(losing, func(side split.Side) bool { return side.Quorum })
	own := b.hostsOf(kept)
	first := b.Facts(own[0]).Etcd
	worksAlone := kept.Quorum && kept.Voters == 1
	for _, side := range losing {
		b.Consequences = append(b.Consequences, "the data of "+side.Names()+" is given up, with all writes that "+kept.Names()+" did not get")
	}
	// A rebuild gives a single member its real address, and revisions that no client has seen on the other side.
	if !kept.Quorum || first.Recovering || worksAlone && (first.Misaddressed || haveServed) {
		b.rebuildSide(kept, losing)
		return
	}
	b.lead = append(where(own, func(h spec.Host) bool { return !h.Absent }), own...)[0]
	isOutside := func(h spec.Host) bool { return h.Role == b.memberRole() && !slices.Contains(kept.Hosts, h.Name) }
	stale := where(b.usedHosts(), isOutside)
	b.prepareRejoin(stale)
	b.saveSides(losing, Snapshot{})
	b.stopMembers(stale)
	isRepeated := MembersOf(b.Spec, b.State).haveRecoveryMark() && !worksAlone // the earlier run may have stopped the other side
	if haveServed || isRepeated {
		b.reconnectPlanes()
		b.reconnectWorkers(step.Serial, "it may remember objects of the other side")
		b.caveat("restart the controllers outside kube-system, because they may remember objects of the other side")
	}
	b.removeMembers(where(b.Spec.Hosts, isOutside), stale)
	b.rejoin(stale)
}

// rebuildSide makes a new etcd from the latest data of a side.
func (b *builder) rebuildSide(kept split.Side, losing []split.Side) {
	own := b.hostsOf(kept)
	b.lead = b.longestLog(own)
	if len(own) > 1 {
		b.checkLogs(own)
	}
	recovery := func(mode string) draft { return hactl(b.lead, "recover", mode, "--force-new-cluster") }
	if !b.Facts(b.lead).Etcd.Recovering {
		b.add(step.Stage{Name: "check", Pace: step.Serial}, task(b.lead, "its data must be usable", recovery("--dry-run").does(step.Reads, step.Rehearses)))
	}
	b.Consequences = append(b.Consequences, "the API is down until "+b.lead.Name+" has restarted as a new etcd cluster")
	stale := b.usedHosts()
	b.prepareRejoin(stale)
	b.saveSides(losing, Snapshot{})
	// Members that run would keep one without a quorum waiting. One that works goes first, so that a run that finds
	// all others stopped need not rebuild it again.
	if !kept.Quorum {
		b.stopMembers(stale)
	}
	steps := []step.Step{recovery("--yes").does(step.RecoversEtcd)}
	if b.Facts(b.lead).ResumePending {
		steps = append(steps, resumeNode(b.lead))
	}
	b.add(step.Stage{Name: "recover", Summary: "rebuild etcd from the data", Pace: step.Serial}, task(b.lead, "its data is kept", steps...))
	if kept.Quorum {
		b.stopMembers(stale)
	}
	b.rejoin(stale)
}

// longestLog compares the logs of one cluster as an election does, so that no confirmed write is lost.
func (b *builder) longestLog(hosts []spec.Host) spec.Host {
	return slices.MaxFunc(hosts, func(x, y spec.Host) int {
		p, q := b.Facts(x).Etcd, b.Facts(y).Etcd
		return cmp.Or(cmp.Compare(p.Term, q.Term), cmp.Compare(p.Index, q.Index), strings.Compare(y.Name, x.Name))
	})
}

// checkLogs refuses members whose logs cannot be compared.
func (b *builder) checkLogs(hosts []spec.Host) {
	for _, h := range hosts {
		if b.Facts(h).Etcd.Index == 0 {
			b.refuse(h, "the end of its etcd log cannot be read", "to give up its data: --lost "+h.Name)
		}
	}
}

// removeMembers takes the hosts outside a side that goes on out of its list of members. The reset of a stale control
// plane has such a step of its own.
func (b *builder) removeMembers(outside, stale []spec.Host) {
	b.add(step.Stage{Name: "remove", Pace: step.Serial}, tasks(outside, "it is not on the side that is kept", func(h spec.Host) []step.Step {
		switch {
		case h.Role == spec.Etcd:
			return []step.Step{etcd(b.lead, "remove", h.Name).does(step.RemovesMember.Of(h.Name))}
		case slices.Contains(names(stale), h.Name):
			return nil
		}
		return []step.Step{b.forgetAfterReset(h)}
	})...)
}

// reconnectPlanes restarts the control planes of etcd hosts, each of which may have read from any side.
func (b *builder) reconnectPlanes() {
	if b.memberRole() != spec.Etcd {
		return
	}
	planes := b.joined(spec.ControlPlane)
	if len(planes) == 1 {
		b.Consequences = append(b.Consequences, "the API is down while "+planes[0].Name+" restarts")
	}
	b.add(step.Stage{Name: "restart", Pace: step.Serial}, tasks(planes, "it may remember objects of the other side", func(h spec.Host) []step.Step {
		return []step.Step{stopNode(h), resumeNode(h)}
	})...)
}
