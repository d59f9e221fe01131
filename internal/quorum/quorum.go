// Package quorum decides whether a member of etcd may stop. Restarts, reboots, repairs and etcd hosts all ask it.
package quorum

import (
	"slices"

	"github.com/hactl/hactl/etcd"
)

// Verdict says what etcd loses while a member is stopped.
type Verdict int

// The verdicts.
const (
	// Spare is for a member that etcd can do without, or that serves nobody anyway.
	Spare Verdict = iota
	// Needed is for a member without which etcd has no quorum.
	Needed
	// Unknown is for a member that may work, while etcd does not say what depends on it.
	Unknown
)

// Judge decides for the member that isOwn selects. Silent is why there is no report, or nil. Only without a report
// on that member, Judge calls mayWork, which looks for another sign of its life: silence alone proves no death.
func Judge(r etcd.Report, silent error, isOwn func(etcd.MemberHealth) bool, mayWork func() bool) Verdict {
	i := slices.IndexFunc(r.Members, isOwn)
	if silent != nil || i < 0 {
		if mayWork() {
			return Unknown
		}
		return Spare
	}
	all, healthy := r.Voters()
	servesNobody := r.Members[i].Err != nil || r.Members[i].Learner || !r.HasQuorum()
	if servesNobody || healthy > etcd.Quorum(all) {
		return Spare
	}
	return Needed
}

// WithPeer selects the member that has a peer URL.
func WithPeer(url string) func(etcd.MemberHealth) bool {
	return func(m etcd.MemberHealth) bool { return m.HasPeer(url) }
}

// WithID selects the member that has an ID.
func WithID(id uint64) func(etcd.MemberHealth) bool {
	return func(m etcd.MemberHealth) bool { return m.ID == id }
}
