// Package split describes an etcd whose members have fallen into several clusters, as after a snapshot was restored on
// one of them, and says which side to keep. It believes the records of recoveries, and counts members where there are
// none. It never compares revisions or logs: those of two clusters say nothing about each other.
// The package does no I/O.
package split

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/etcd/history"
)

// Symptom is the code of the finding about a split.
const Symptom = "etcd-split"

// Side is one of the clusters.
type Side struct {
	// ClusterID is in hexadecimal. Members that were restored one by one may have the same ID, and are still apart.
	ClusterID string `json:"clusterID"`
	// Hosts are those that are known to have its data.
	Hosts []string `json:"hosts"`
	// Voters is the number of voting members that it lists, zero if that is not known.
	Voters int `json:"voters,omitempty"`
	// Quorum says that it accepts writes.
	Quorum bool `json:"quorum"`
	// Absent says that the cluster's file has absent: true for all its hosts.
	Absent bool `json:"absent,omitempty"`
	// History is what its hosts know of recoveries.
	History history.History `json:"history,omitzero"`
}

// Split is two or more sides.
type Split struct {
	// Sides has the largest first.
	Sides []Side `json:"sides"`
	// Members is how many members etcd had before.
	Members int `json:"members"`
}

// New returns nil for fewer than two sides. Silent is the number of further hosts that may have a member.
func New(sides []Side, silent int) *Split {
	if len(sides) < 2 {
		return nil
	}
	s := &Split{Sides: slices.Clone(sides), Members: silent}
	for i, side := range sides {
		s.Sides[i].Hosts = slices.Sorted(slices.Values(side.Hosts))
		s.Members += len(side.Hosts)
	}
	for _, side := range sides {
		s.Members = max(s.Members, side.Voters)
	}
	slices.SortFunc(s.Sides, func(a, b Side) int {
		return cmp.Or(cmp.Compare(len(b.Hosts), len(a.Hosts)), slices.Compare(a.Hosts, b.Hosts))
	})
	return s
}

// Majority returns the side that has most of the original members, nil if none has.
func (s *Split) Majority() *Side {
	if 2*len(s.Sides[0].Hosts) > s.Members {
		return &s.Sides[0]
	}
	return nil
}

// Besides returns the sorted hosts of all sides but one.
func (s *Split) Besides(kept Side) (hosts []string) {
	for _, side := range s.Sides {
		if !slices.Equal(side.Hosts, kept.Hosts) {
			hosts = append(hosts, side.Hosts...)
		}
	}
	slices.Sort(hosts)
	return hosts
}

// Names returns the hosts of a side, for people.
func (s Side) Names() string { return strings.Join(s.Hosts, ", ") }

// What returns the split as one line.
func (s *Split) What() string {
	if len(s.Sides) == 2 {
		return "etcd has split into two clusters, each with its own data"
	}
	return fmt.Sprintf("etcd has split into %d clusters, each with its own data", len(s.Sides))
}

// Error returns a line for each side, so that a split can be the cause of a fault.
func (s *Split) Error() string {
	var lines []string
	for _, side := range s.Sides {
		state := "it has no quorum"
		if side.Quorum {
			state = "it accepts writes"
		}
		lines = append(lines, fmt.Sprintf("%s: cluster ID %s, with %d of the %d original members; %s",
			side.Names(), textfile.Foreign(side.ClusterID), len(side.Hosts), s.Members, state))
	}
	return strings.Join(lines, "\n")
}
