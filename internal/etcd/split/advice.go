package split

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/faults"
)

// Lineage returns the records that count for a side.
func (s Side) Lineage() history.Records {
	return history.Records(s.History.Records).Lineage(s.ClusterID)
}

// chosenAt returns when a side has last been made, or kept in a recovery or without lost hosts, or the zero time.
func (s Side) chosenAt() time.Time {
	if r := s.Lineage().Latest(s.ClusterID); r != nil {
		return r.Time
	}
	return time.Time{}
}

// isRecorded reports whether a recovery has made or kept a side.
func (s Side) isRecorded() bool { return s.Lineage().Recoveries().Latest(s.ClusterID) != nil }

// hasOnlyTraces reports whether a recovery that has left no record seems to have made a side.
func (s Side) hasOnlyTraces() bool { return s.History.Traces && !s.isRecorded() }

// replacedAt returns when another side has first replaced one since a time, or the zero time.
func (s *Split) replacedAt(side Side, since time.Time) time.Time {
	for _, other := range s.Sides {
		if at := other.Lineage().Replaced(side.ClusterID, since); other.ClusterID != side.ClusterID && !at.IsZero() {
			return at
		}
	}
	return time.Time{}
}

func (s *Split) isReplaced(side Side) bool { return !s.replacedAt(side, time.Time{}).IsZero() }

// givenUpAt returns when another side has gone on without all hosts of one that has not been chosen since, or the zero time.
func (s *Split) givenUpAt(side Side) time.Time {
	for _, other := range s.Sides {
		var times []time.Time
		for _, host := range side.Hosts {
			if at := other.Lineage().GivenUp(host); !at.IsZero() && !at.Before(side.chosenAt()) {
				times = append(times, at)
			}
		}
		if other.ClusterID != side.ClusterID && len(times) > 0 && len(times) == len(side.Hosts) {
			return slices.MaxFunc(times, time.Time.Compare)
		}
	}
	return time.Time{}
}

func (s *Split) isGivenUp(side Side) bool { return !s.givenUpAt(side).IsZero() }

// unreadable names a side whose records are damaged, "" if there is none.
func (s *Split) unreadable() string {
	if i := slices.IndexFunc(s.Sides, func(side Side) bool { return side.History.Damaged }); i >= 0 {
		return "the record of recoveries on " + s.Sides[i].Names() + " cannot be read"
	}
	return ""
}

// doubt returns why the records allow no advice, "" if they do.
func (s *Split) doubt() string {
	if doubt := s.unreadable(); doubt != "" {
		return doubt
	}
	for _, side := range s.Sides {
		wasChosenAgain := s.isReplaced(side) && s.replacedAt(side, side.chosenAt()).IsZero()
		switch {
		case side.hasOnlyTraces():
			return "a recovery that left no record, as with an earlier hactl, seems to have made the cluster of " + side.Names()
		case wasChosenAgain:
			return "the sides have replaced each other"
		}
	}
	return ""
}

// Advised returns the side to keep. If there is none, the reason says why.
// It is never one whose hosts the operator has given up.
func (s *Split) Advised() (kept *Side, reason string) {
	rest := &Split{Sides: slices.DeleteFunc(slices.Clone(s.Sides), s.isGivenUp), Members: s.Members}
	switch len(rest.Sides) {
	case 0:
		return nil, "the sides have given each other up"
	case 1:
		kept = &rest.Sides[0]
		if doubt := s.unreadable(); doubt != "" { // it may have a later choice
			return nil, doubt
		}
	default:
		kept, reason = rest.byRecoveries()
	}
	if kept != nil && kept.Absent {
		return nil, "the file has absent: true for " + kept.Names() + ", but no record has chosen another side"
	}
	return kept, reason
}

// byRecoveries is Advised by the records of recoveries, and by the number of members.
func (s *Split) byRecoveries() (kept *Side, reason string) {
	if doubt := s.doubt(); doubt != "" {
		return nil, doubt
	}
	standing := slices.DeleteFunc(slices.Clone(s.Sides), s.isReplaced)
	majority := s.Majority()
	isRival := func(side Side) bool {
		return side.isRecorded() && (majority == nil || side.ClusterID != majority.ClusterID)
	}
	switch {
	case len(standing) == 0:
		return nil, "the sides have replaced each other"
	case len(standing) == 1:
		return &standing[0], ""
	case majority != nil && !s.isReplaced(*majority) && !slices.ContainsFunc(standing, isRival):
		return majority, ""
	case slices.ContainsFunc(standing, Side.isRecorded):
		return nil, "no recorded recovery has chosen between all of these sides"
	}
	return nil, "no side has most of the original members"
}

// Choices returns the advice, with a fix for each side. Keep returns the fix that keeps a side.
func (s *Split) Choices(keep func(Side) faults.Action) (list []faults.Action) {
	advised, reason := s.Advised()
	list = s.replacements(advised)
	if advised == nil {
		list = append(list, faults.Say(reason+", so decide which has the data that you need"))
	}
	for _, side := range s.ranked(advised) {
		list = append(list, keep(side).Under(s.heading(side, advised)))
	}
	return list
}

// Alternatives is Choices for an operator who has chosen a side. It has a fix for each of the others.
func (s *Split) Alternatives(chosen Side, keep func(Side) faults.Action) []faults.Action {
	list := s.replacements(nil)
	for _, side := range s.ranked(&chosen)[1:] {
		list = append(list, keep(side).Under(insteadOf(side, chosen.Names())))
	}
	return list
}

// replacements has a line for each side that a recovery has replaced or the operator has given up, and that
// was not chosen since. It has none for the advised side, which may be nil.
func (s *Split) replacements(advised *Side) (list []faults.Action) {
	for _, side := range s.Sides {
		if advised != nil && slices.Equal(side.Hosts, advised.Hosts) {
			continue
		}
		if at := s.replacedAt(side, side.chosenAt()); !at.IsZero() {
			list = append(list, faults.Say(Were(side.Hosts, "replaced", at)+lostSince))
		} else if at := s.givenUpAt(side); !at.IsZero() {
			list = append(list, faults.Say(Were(side.Hosts, "given up", at)+lostSince))
		}
	}
	return list
}

func insteadOf(side Side, givenUp string) string {
	return "only if you need the data of " + side.Names() + " instead, and can give up that of " + givenUp
}

const lostSince = "; anything written there since would be lost"

// Were says what has happened to one or more hosts, and when.
func Were(hosts []string, what string, at time.Time) string {
	subject := hosts[0] + " was "
	if last := len(hosts) - 1; last > 0 {
		subject = strings.Join(hosts[:last], ", ") + " and " + hosts[last] + " were "
	}
	return subject + what + " on " + Date(at)
}

// Date returns the time of a record, for people.
func Date(at time.Time) string { return at.UTC().Format("2006-01-02 15:04 MST") }

// ranked returns the sides with the advised one first. Those that a recovery may have chosen follow, the latest first.
func (s *Split) ranked(advised *Side) []Side {
	rank := func(side Side) int {
		switch {
		case advised != nil && slices.Equal(side.Hosts, advised.Hosts):
			return 0
		case side.Absent || s.isGivenUp(side):
			return 4
		case !s.replacedAt(side, side.chosenAt()).IsZero():
			return 3
		case side.isRecorded() || side.History.Traces || side.History.Damaged:
			return 1
		}
		return 2
	}
	sides := slices.Clone(s.Sides)
	slices.SortStableFunc(sides, func(a, b Side) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), b.chosenAt().Compare(a.chosenAt()))
	})
	return sides
}

func (s *Split) heading(side Side, advised *Side) string {
	if advised == nil {
		return "to keep the data of " + side.Names()
	}
	which := "the majority"
	switch {
	case s.isReplaced(*advised):
		which = "the cluster that has gone on"
	case slices.ContainsFunc(s.Sides, s.isReplaced):
		which = "the recovered cluster"
	case slices.ContainsFunc(s.Sides, s.isGivenUp):
		which = "the cluster that has gone on"
	}
	if slices.Equal(side.Hosts, advised.Hosts) {
		return "keep the data of " + which + ", " + side.Names()
	}
	return insteadOf(side, which)
}

// OnNodes returns the advice of a node command.
func (s *Split) OnNodes() []faults.Action {
	choices := s.Choices(func(kept Side) faults.Action {
		return faults.Say("save the data of " + strings.Join(s.Besides(kept), ", ") + ", and replace their members")
	})
	return append(choices, faults.Say("the steps are in: hactl help recovery.md etcd-has-split"))
}
