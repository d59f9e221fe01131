package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/health"
)

// refuseSplit shows the sides to an operator who has not chosen one.
func (r *recoverer) refuseSplit() {
	fault := r.etcd.Refusal()
	if r.from.File != "" {
		fault.Fixes = fault.Fixes.And("to keep the data of a side, leave out --snapshot", "or, "+goBackFix)
	}
	r.fail(fault)
}

// namedSide returns the side that is left if --lost names all hosts of the others, and none of its own.
func (r *recoverer) namedSide(s *split.Split) *split.Side {
	if s == nil || r.from.File != "" {
		return nil
	}
	for _, side := range s.Sides {
		others := s.Besides(side)
		if !slices.ContainsFunc(side.Hosts, r.isLost) && len(where(others, r.isLost)) == len(others) {
			return &side
		}
	}
	return nil
}

func (r *recoverer) isLost(host string) bool { return slices.Contains(r.options.Lost, host) }

// keptSide returns the side that the operator keeps, by this command or by an unfinished one; nil if there is none.
// S is nil without a split.
func (r *recoverer) keptSide(s *split.Split) *split.Side {
	if side := r.namedSide(s); side != nil {
		return side
	}
	side := r.etcd.result(r.unfinished)
	if side == nil && s != nil && r.from.File == "" {
		side = r.etcd.begun()
	}
	if side == nil || r.from.File != "" && !r.hasSameSnapshot() {
		return nil
	}
	isInUse := func(other split.Side) bool {
		return other.Quorum && len(where(other.Hosts, r.isLost)) < len(other.Hosts)
	}
	isGivenUp := len(where(side.Hosts, r.isLost)) == len(side.Hosts)
	if isGivenUp || !r.from.replacesData && slices.ContainsFunc(r.etcd.besides(*side), isInUse) {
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

// chooseSide continues the recovery that has chosen a side, or else ends a split.
func (r *recoverer) chooseSide(side split.Side) {
	result, begun := r.etcd.result(r.unfinished), r.etcd.begun()
	isResult := result != nil && slices.Equal(result.Hosts, side.Hosts)
	isBegun := isResult || r.unfinished != nil && begun != nil && slices.Equal(begun.Hosts, side.Hosts)
	kind := history.EndOfSplit
	if isResult || isBegun && r.unfinished.Kind == history.LostQuorum {
		kind = r.unfinished.Kind
	}
	if kind == history.LostQuorum && slices.ContainsFunc(r.etcd.besides(side), r.hasReturned) {
		kind = history.EndOfSplit
	}
	if isResult {
		r.caveat(onlyTheRest)
	}
	r.keep(side, kind)
	r.continues = isResult || isBegun && r.unfinished.Snapshot == ""
}

// hasReturned reports whether a side has been in use, or was silent, since the unfinished recovery has stopped the others.
func (r *recoverer) hasReturned(side split.Side) bool {
	isOutsider := func(host string) bool { return r.unfinished == nil || !slices.Contains(r.unfinished.Hosts, host) }
	return side.Quorum || slices.ContainsFunc(side.Hosts, isOutsider)
}

// keep lets the hosts of all other sides join one. That is rebuilt first if it cannot take them as it is.
func (r *recoverer) keep(side split.Side, kind history.RecoveryKind) {
	r.givenUp = r.etcd.besides(side)
	for _, other := range r.givenUp {
		if kind != history.LostQuorum {
			r.Consequences = append(r.Consequences, "the data of "+other.Names()+" is given up, with all writes that "+side.Names()+" did not get")
		}
	}
	own := r.hostsOf(side)
	takesMembers := side.Voters != 1 || !r.Facts(own[0]).Etcd.Misaddressed
	resumesMajority := kind == history.Rollback && r.etcd.oldMajority(r.unfinished) != nil && takesMembers
	if r.needsRebuild(side) && !resumesMajority {
		if len(own) > 1 {
			r.checkLogs(own)
		}
		r.rebuildOn(r.longestLog(own), kind, fromSide, "its data is kept")
		r.Consequences = append(r.Consequences, "the API is down until "+r.lead.Name+" has restarted as a new etcd cluster")
		return
	}
	if listed := where(own, r.isListed); side.Quorum && len(listed) > 0 {
		own = listed
		side.Hosts = names(listed)
	}
	canLead := func(h spec.Host) bool { return !h.Absent && r.Facts(h).Serves() }
	leads := func(h spec.Host) bool { return h.Name == r.lead.Name }
	r.setLead(slices.Concat(where(own, leads), where(own, canLead), own)[0])
	r.kind = kind
	r.kept = side
	r.stale = where(r.usedHosts(), func(h spec.Host) bool { return !slices.Contains(side.Hosts, h.Name) })
}

// isListed reports whether etcd lists the member of a host, which an earlier run may have removed while it was lost.
// Without one etcd that answers, it is taken to.
func (r *recoverer) isListed(h spec.Host) bool {
	etcd := r.seen.State.Etcd
	if h.Role == spec.ControlPlane {
		etcd = &r.seen.Now().Status.Etcd
	}
	if etcd == nil || len(etcd.Members) == 0 || r.etcd.Split() != nil {
		return true
	}
	return slices.ContainsFunc(etcd.Members, func(m health.Member) bool { return m.Name == h.Name || m.Address == h.Address.String() })
}

// needsRebuild also holds for a single member that lacks its real address, or whose revisions may be below those
// that clients have seen on another side.
func (r *recoverer) needsRebuild(side split.Side) bool {
	own := r.hostsOf(side)
	first := r.Facts(own[0]).Etcd
	regainsQuorum := slices.ContainsFunc(own, r.isPaused) && side.Voters > 0 && 2*len(own) > side.Voters
	othersServe := slices.ContainsFunc(r.givenUp, func(other split.Side) bool { return other.Quorum })
	switch {
	case first.Recovering:
		return true
	case side.Voters == 1 && (first.Misaddressed || othersServe):
		return true
	}
	return !side.Quorum && !regainsQuorum
}

// longestLog compares the logs of one cluster as an election does, so that no confirmed write is lost.
func (r *recoverer) longestLog(hosts []spec.Host) spec.Host {
	return slices.MaxFunc(hosts, func(x, y spec.Host) int {
		return cmp.Or(compareLogs(r.Facts(x).Etcd, r.Facts(y).Etcd), strings.Compare(y.Name, x.Name))
	})
}

func compareLogs(p, q nodeinfo.Etcd) int {
	return cmp.Or(cmp.Compare(p.Term, q.Term), cmp.Compare(p.Index, q.Index))
}

// checkLogs refuses members whose logs cannot be compared.
func (r *recoverer) checkLogs(hosts []spec.Host) {
	for _, h := range hosts {
		if r.Facts(h).Etcd.Index == 0 {
			r.refuse(h, "the end of its etcd log cannot be read", "to give up its data: --lost "+h.Name)
		}
	}
}
