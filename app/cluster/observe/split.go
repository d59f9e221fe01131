package observe

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/hactl/hactl/app/cluster/failure"
	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/state"
)

// Sides adds to a state what tells the sides of a split apart, and a restored cluster from the one that it replaces.
// Only a recovery cannot do without that.
func Sides(ctx context.Context, f *fleet.Fleet, s *spec.Spec, state *view.State, q Questions) error {
	members := plan.MembersOf(s, state)
	if q.Survivors {
		addSurvivors(ctx, f, s, state)
		return askMembers(ctx, f, members)
	}
	describeSides(ctx, f, members)
	return nil
}

// describeSides asks the hosts again, but only if their facts show a split, or may show a recovery, or if only
// the list of members can tell whether a silent host has been replaced.
func describeSides(ctx context.Context, f *fleet.Fleet, members plan.Members) {
	if members.Split() == nil && members.MayBeRecovering() {
		_ = askMembers(ctx, f, members) // most stopped hosts only await their resume, which needs no log
	}
	if members.Split() != nil || members.Unfinished() != nil || members.MayHaveReplaced() {
		_ = askMembers(ctx, f, members, "--etcd-log") // the first answer of a host still shows its side
	}
}

// askMembers adds the marks of a recovery to the facts, and with --etcd-log the members that each host lists.
func askMembers(ctx context.Context, f *fleet.Fleet, members plan.Members, flags ...string) error {
	var problems failure.List
	fleet.Each(f.Hosts, func(h *fleet.Host) {
		facts := members.Facts[h.Name]
		if facts == nil || h.Role.Untrusted() {
			return
		}
		more, err := fleet.Ask[nodeinfo.Facts](ctx, h,
			append([]string{"node", "facts", state.UncheckedFile, plan.RestoredFile}, flags...)...)
		if problems.Add(h.Name, err); err != nil {
			return
		}
		files := map[string]string{}
		maps.Copy(files, facts.Files)
		maps.Copy(files, more.Files)
		facts.Files = files
		if len(more.Etcd.Members) > 0 {
			facts.Etcd.Members = more.Etcd.Members
		}
		if more.Etcd.Voters > 0 {
			facts.Etcd.Voters = more.Etcd.Voters
			facts.Etcd.Quorum = more.Etcd.Quorum
			facts.Etcd.Misaddressed = more.Etcd.Misaddressed
		}
	})
	return problems.Err()
}

// examineSplit replaces what one side says of the cluster, which would blame the other. The status that is left
// comes from the largest side that has one.
func (e *Examination) examineSplit(ctx context.Context, f *fleet.Fleet) {
	members := plan.Members{Spec: e.Spec, Facts: maps.Clone(e.Hosts), Status: e.Status}
	var mu sync.Mutex
	fleet.Each(f.Hosts, func(h *fleet.Host) {
		if !h.Absent || h.Role.Untrusted() {
			return
		}
		if facts, err := askFacts(ctx, e.Spec, h, "node", "facts"); err == nil { // it may have returned with a quorum
			mu.Lock()
			defer mu.Unlock()
			members.Facts[h.Name] = facts
		}
	})
	describeSides(ctx, f, members)
	e.Obstacle = members.Finding()
	e.Silence = members.Silence()
	s := members.Split()
	if s == nil {
		return
	}
	e.Split = s
	e.Objects = nil
	e.Status = nil
	if slices.Contains(s.Sides[0].Hosts, e.Examiner) {
		return
	}
	if status, via, err := Status(ctx, slices.DeleteFunc(f.Select(s.Sides[0].Hosts), isEtcdHost)); err == nil {
		e.Report = status
		e.Examiner = via.Name
	}
}

func isEtcdHost(h *fleet.Host) bool { return !h.Role.IsNode() }

// Members returns what the control planes and etcd hosts say of their data, for advice where there is no plan.
func Members(ctx context.Context, f *fleet.Fleet, s *spec.Spec) plan.Members {
	members := plan.Members{Spec: s, Facts: map[string]*nodeinfo.Facts{}}
	var mu sync.Mutex
	fleet.Each(f.Hosts, func(h *fleet.Host) {
		if h.Role.Untrusted() {
			return
		}
		if facts, err := askFacts(ctx, s, h, "node", "facts"); err == nil { // otherwise it counts as silent
			mu.Lock()
			defer mu.Unlock()
			members.Facts[h.Name] = facts
		}
	})
	describeSides(ctx, f, members)
	return members
}
