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
func (r *recoverer) refuseSplit(s *split.Split, from Snapshot) {
	members := MembersOf(r.Spec, r.State)
	fault := phases.CodeUnsafe.Fault(s.What(), s).With(members.Advice(s)...)
	if from.File != "" {
		fault.Fixes = append(fault.Fixes, "for that, leave out --snapshot", "or, "+goBackFix)
	}
	r.fail(fault)
}

// chosen returns the side that is left if --lost names all hosts of the others, and none of its own.
func (r *recoverer) chosen(s *split.Split) *split.Side {
	isLost := func(host string) bool { return slices.Contains(r.options.Lost, host) }
	for _, side := range s.Sides {
		others := s.Besides(side)
		if !slices.ContainsFunc(side.Hosts, isLost) && len(where(others, isLost)) == len(others) {
			return &side
		}
	}
	return nil
}

// kept returns the side that the operator keeps, by this command or by an interrupted one; nil if that is open.
func (r *recoverer) kept(s *split.Split) *split.Side {
	if side := r.chosen(s); side != nil {
		return side
	}
	side := MembersOf(r.Spec, r.State).begun(s)
	if side == nil || slices.ContainsFunc(r.hostsOf(*side), r.Lost) {
		return nil
	}
	return side
}

// hostsOf returns the hosts of a side, by name.
func (r *recoverer) hostsOf(side split.Side) []spec.Host {
	hosts := where(r.Spec.Hosts, func(h spec.Host) bool { return slices.Contains(side.Hosts, h.Name) })
	slices.SortFunc(hosts, func(x, y spec.Host) int { return strings.Compare(x.Name, y.Name) })
	return hosts
}

// keepSide ends a split: the hosts of the other sides join the kept one.
func (r *recoverer) keepSide(s *split.Split, kept split.Side) {
	losing := where(s.Sides, func(side split.Side) bool { return side.Hosts[0] != kept.Hosts[0] })
	haveServed := slices.ContainsFunc(losing, func(side split.Side) bool { return side.Quorum })
	own := r.hostsOf(kept)
	first := r.Facts(own[0]).Etcd
	worksAlone := kept.Quorum && kept.Voters == 1
	for _, side := range losing {
		r.Consequences = append(r.Consequences, "the data of "+side.Names()+" is given up, with all writes that "+kept.Names()+" did not get")
	}
	// A rebuild gives a single member its real address, and revisions that no client has seen on the other side.
	if !kept.Quorum || first.Recovering || worksAlone && (first.Misaddressed || haveServed) {
		r.rebuildSide(kept, losing)
		return
	}
	r.lead = append(where(own, func(h spec.Host) bool { return !h.Absent }), own...)[0]
	isOutside := func(h spec.Host) bool { return h.Role == r.memberRole() && !slices.Contains(kept.Hosts, h.Name) }
	stale := where(r.usedHosts(), isOutside)
	r.prepareRejoin(stale)
	r.saveSides(losing, Snapshot{})
	r.stopMembers(stale)
	isRepeated := MembersOf(r.Spec, r.State).haveRecoveryMark() && !worksAlone // the earlier run may have stopped the other side
	if haveServed || isRepeated {
		r.reconnectPlanes()
		r.reconnectWorkers(step.Serial, "it may remember objects of the other side")
		r.caveat("restart the controllers outside kube-system, because they may remember objects of the other side")
	}
	r.removeMembers(where(r.Spec.Hosts, isOutside), stale)
	r.rejoin(stale)
}

// rebuildSide makes a new etcd from the latest data of a side.
func (r *recoverer) rebuildSide(kept split.Side, losing []split.Side) {
	own := r.hostsOf(kept)
	r.lead = r.longestLog(own)
	if len(own) > 1 {
		r.checkLogs(own)
	}
	recovery := func(mode string) draft { return hactl(r.lead, "recover", mode, "--force-new-cluster") }
	if !r.Facts(r.lead).Etcd.Recovering {
		r.add(step.Stage{Name: "check", Pace: step.Serial}, task(r.lead, "its data must be usable", recovery("--dry-run").does(step.Reads, step.Rehearses)))
	}
	r.Consequences = append(r.Consequences, "the API is down until "+r.lead.Name+" has restarted as a new etcd cluster")
	stale := r.usedHosts()
	r.prepareRejoin(stale)
	r.saveSides(losing, Snapshot{})
	// Members that run would keep one without a quorum waiting. One that works goes first, so that a run that finds
	// all others stopped need not rebuild it again.
	if !kept.Quorum {
		r.stopMembers(stale)
	}
	steps := []step.Step{recovery("--yes").does(step.RecoversEtcd)}
	if r.Facts(r.lead).ResumePending {
		steps = append(steps, resumeNode(r.lead))
	}
	r.add(step.Stage{Name: "recover", Summary: "rebuild etcd from the data", Pace: step.Serial}, task(r.lead, "its data is kept", steps...))
	if kept.Quorum {
		r.stopMembers(stale)
	}
	r.rejoin(stale)
}

// longestLog compares the logs of one cluster as an election does, so that no confirmed write is lost.
func (r *recoverer) longestLog(hosts []spec.Host) spec.Host {
	return slices.MaxFunc(hosts, func(x, y spec.Host) int {
		p, q := r.Facts(x).Etcd, r.Facts(y).Etcd
		return cmp.Or(cmp.Compare(p.Term, q.Term), cmp.Compare(p.Index, q.Index), strings.Compare(y.Name, x.Name))
	})
}

// checkLogs refuses members whose logs cannot be compared.
func (r *recoverer) checkLogs(hosts []spec.Host) {
	for _, h := range hosts {
		if r.Facts(h).Etcd.Index == 0 {
			r.refuse(h, "the end of its etcd log cannot be read", "to give up its data: --lost "+h.Name)
		}
	}
}

// removeMembers takes the hosts outside a side that goes on out of its list of members. The reset of a stale control
// plane has such a step of its own.
func (r *recoverer) removeMembers(outside, stale []spec.Host) {
	r.add(step.Stage{Name: "remove", Pace: step.Serial}, tasks(outside, "it is not on the side that is kept", func(h spec.Host) []step.Step {
		switch {
		case h.Role == spec.Etcd:
			return []step.Step{etcd(r.lead, "remove", h.Name).does(step.RemovesMember.Of(h.Name))}
		case slices.Contains(names(stale), h.Name):
			return nil
		}
		return []step.Step{r.forgetAfterReset(h)}
	})...)
}

// reconnectPlanes restarts the control planes of etcd hosts, each of which may have read from any side.
func (r *recoverer) reconnectPlanes() {
	if r.memberRole() != spec.Etcd {
		return
	}
	planes := r.joined(spec.ControlPlane)
	if len(planes) == 1 {
		r.Consequences = append(r.Consequences, "the API is down while "+planes[0].Name+" restarts")
	}
	r.add(step.Stage{Name: "restart", Pace: step.Serial}, tasks(planes, "it may remember objects of the other side", func(h spec.Host) []step.Step {
		return []step.Step{stopNode(h), resumeNode(h)}
	})...)
}
