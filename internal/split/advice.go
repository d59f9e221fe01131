package split

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/internal/history"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// Lineage returns the records that count for a side.
func (s Side) Lineage() history.Records {
	return history.Records(s.History.Records).Lineage(s.ClusterID)
}

// chosenAt returns when a recovery has last made or kept a side, or the zero time.
func (s Side) chosenAt() time.Time {
	if r := s.Lineage().Latest(s.ClusterID); r != nil {
		return r.Time
	}
	return time.Time{}
}

func (s Side) isRecorded() bool { return !s.chosenAt().IsZero() }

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

// doubt returns why the records allow no advice, "" if they do.
func (s *Split) doubt() string {
	for _, side := range s.Sides {
		wasChosenAgain := s.isReplaced(side) && s.replacedAt(side, side.chosenAt()).IsZero()
		switch {
		case side.History.Damaged:
			return "the record of recoveries on " + side.Names() + " cannot be read"
		case side.hasOnlyTraces():
			return "a recovery that left no record, as with an earlier hactl, seems to have made the cluster of " + side.Names()
		case wasChosenAgain:
			return "the sides have replaced each other"
		}
	}
	return ""
}

// Advised returns the side to keep. If there is none, the reason says why.
func (s *Split) Advised() (kept *Side, reason string) {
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
func (s *Split) Choices(keep func(Side) nodeinfo.Action) (list []nodeinfo.Action) {
	advised, reason := s.Advised()
	list = s.replacements()
	if advised == nil {
		list = append(list, nodeinfo.Say(reason+", so decide which has the data that you need"))
	}
	for _, side := range s.ranked(advised) {
		list = append(list, keep(side).Under(s.heading(side, advised)))
	}
	return list
}

// Alternatives is Choices for an operator who has chosen a side. It has a fix for each of the others.
func (s *Split) Alternatives(chosen Side, keep func(Side) nodeinfo.Action) []nodeinfo.Action {
	list := s.replacements()
	for _, side := range s.ranked(&chosen)[1:] {
		list = append(list, keep(side).Under(insteadOf(side, chosen.Names())))
	}
	return list
}

// replacements has a line for each side that a recovery has replaced, and that none has chosen since.
func (s *Split) replacements() (list []nodeinfo.Action) {
	for _, side := range s.Sides {
		if at := s.replacedAt(side, side.chosenAt()); !at.IsZero() {
			list = append(list, nodeinfo.Say(replacedOn(side, at)))
		}
	}
	return list
}

func insteadOf(side Side, givenUp string) string {
	return "only if you need the data of " + side.Names() + " instead, and can give up that of " + givenUp
}

func replacedOn(side Side, at time.Time) string {
	subject := side.Hosts[0] + " was"
	if last := len(side.Hosts) - 1; last > 0 {
		subject = strings.Join(side.Hosts[:last], ", ") + " and " + side.Hosts[last] + " were"
	}
	return subject + " replaced on " + at.UTC().Format("2006-01-02 15:04 MST") + "; anything written there since would be lost"
}

// ranked returns the sides with the advised one first. Those that a recovery may have chosen follow, the latest first.
func (s *Split) ranked(advised *Side) []Side {
	rank := func(side Side) int {
		switch {
		case advised != nil && slices.Equal(side.Hosts, advised.Hosts):
			return 0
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
	if slices.ContainsFunc(s.Sides, s.isReplaced) {
		which = "the recovered cluster"
	}
	if slices.Equal(side.Hosts, advised.Hosts) {
		return "keep the data of " + which + ", " + side.Names()
	}
	return insteadOf(side, which)
}

// OnNodes returns the advice of a node command.
func (s *Split) OnNodes() []nodeinfo.Action {
	choices := s.Choices(func(kept Side) nodeinfo.Action {
		return nodeinfo.Say("save the data of " + strings.Join(s.Besides(kept), ", ") + ", and replace their members")
	})
	return append(choices, nodeinfo.Say("the steps are in: hactl help recovery.md etcd-has-split"))
}
