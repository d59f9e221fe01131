// Package etcd owns what hactl knows of etcd clusters: their members, their
// health, which changes of membership are safe, and how a member is
// configured at its first start. It makes no change by itself.
package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// Cluster is an etcd cluster as an administrator sees it. All methods may be
// called at the same time; none retries. If nobody answers, all return
// ErrUnreachable; without quorum, all but Health return ErrNoQuorum. A change
// that ended with ErrNoQuorum, with ErrUnreachable or with the context may
// have been made: read the member list before the next try. All changes but
// Promote do so themselves.
type Cluster interface {
	// Members lists the members, ordered by name. It is a linearizable read;
	// members that contradict each other are ErrClusters.
	Members(ctx context.Context) ([]Member, error)
	// Health asks all members at once. A member that does not answer within
	// two seconds has its error in the report and is not an error of the call;
	// the error is ErrUnreachable if no voting member answers. It works
	// without quorum too, and never takes longer than those two seconds; where
	// members list different members, it asks again for half a second.
	Health(ctx context.Context) (Report, error)
	// Serves reports whether the member behind a client URL serves clients: nil,
	// or, within half a second, an error that wraps ErrUnreachable.
	Serves(ctx context.Context, clientURL string) error
	// AddLearner adds a member without a vote and returns it. If a member
	// with that peer URL is there already, that one is returned unchanged.
	// It returns ErrTooManyLearners if the cluster takes no further learner
	// now, or not this one: etcd refuses a URL that was added and removed in
	// the same second. It returns ErrNotConnected if there are n > 1 voting
	// members and fewer than Quorum(n+1) of them are connected, each for 5 s.
	AddLearner(ctx context.Context, peerURL string) (Member, error)
	// Promote gives a learner its vote: one try. It returns ErrNotReady
	// while the learner lags, ErrNotFound if etcd does not list the member. A
	// member that has its vote already is not an error.
	Promote(ctx context.Context, id uint64) error
	// MoveLeader makes another voting member the leader if the member with the ID
	// from leads, so that the cluster need not elect one when that member stops.
	// If to is zero, it takes the one that lags least. It returns ErrLastVoter if no
	// other voting member answers, ErrNotFound if to does not. A write that reaches
	// the leader through another member in the 5 to 60 ms that this takes is lost, and
	// its client waits until it times out (raft v3.7, stepLeader).
	MoveLeader(ctx context.Context, from, to uint64) error
	// Remove takes a member out and returns when those that remain know it.
	// It returns ErrLastVoter for the only voting member, ErrQuorum if those
	// that would remain and answer are too few for a quorum, and
	// ErrNotConnected if they answer but have been connected for less than
	// 5 s; a dead member can be removed at once. A member that is not
	// listed is not an error.
	Remove(ctx context.Context, id uint64) error
	Upkeep
}

// The errors that callers may test for.
var (
	// ErrClusters says that the endpoints belong to two clusters, by their IDs
	// or by their member lists, and that one of them cannot be trusted.
	// Members, Health and every change return it.
	ErrClusters        = errors.New("two etcd clusters answer")
	ErrUnreachable     = errors.New("no etcd member answers")
	ErrNoQuorum        = errors.New("etcd has no quorum: too few of its voting members answer")
	ErrTooManyLearners = errors.New("etcd takes no further learner now")
	ErrNotConnected    = errors.New("etcd refuses the change: too few voting members have been connected for 5 s")
	ErrNotReady        = errors.New("the learner is not in sync with the leader yet")
	ErrNotFound        = errors.New("etcd has no such member")
	// ErrNotStarted is in a Report only: it is MemberHealth.Err of a member
	// that was added and has never run.
	ErrNotStarted = errors.New("the member has not started yet")
	ErrLastVoter  = errors.New("this is the only voting member: with it all data is gone")
	ErrQuorum     = errors.New("without this member etcd would lose its quorum")
	ErrNoSpace    = errors.New("etcd refuses writes: a database has reached its quota")
)

// Member is one entry of the member list.
type Member struct {
	ID uint64
	// Name is empty until the member has started for the first time.
	Name                 string
	PeerURLs, ClientURLs []string
	Learner              bool // it replicates, but has no vote
}

// Started reports whether the member has ever run.
func (m Member) Started() bool { return m.Name != "" }

// Title is the name or, before the first start, the address: what a person knows the
// member by.
func (m Member) Title() string {
	if m.Name == "" && len(m.PeerURLs) > 0 {
		return quoted(HostOf(m.PeerURLs[0]))
	}
	return quoted(m.Name)
}

// quoted returns a text of a member in quotes, unless it looks like a name or a URL.
func quoted(text string) string {
	odd := func(r rune) bool {
		return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyz0123456789.-_:/[]", unicode.ToLower(r))
	}
	if strings.ContainsFunc(text, odd) {
		return strconv.Quote(text)
	}
	return text
}

// HasPeer reports whether the peer URL is one of the member's.
func (m Member) HasPeer(url string) bool { return slices.Contains(m.PeerURLs, url) }

// Report is the health of a cluster at one moment.
type Report struct {
	// ClusterID is zero if no member answers.
	ClusterID uint64
	// Members are all members of the list, ordered by name.
	Members []MemberHealth
}

// MemberHealth is what a member says of itself.
type MemberHealth struct {
	Member
	// Err is why the member does not answer, nil if it does. The fields
	// below are zero if it does not.
	Err     error
	Version string // "3.7.0"
	Leader  bool
	// Led says that it follows a leader which has not answered.
	Led bool
	// Term is the raft term, Applied the index of the last applied entry,
	// Lag how many entries that is behind the leader's last (behind the
	// highest that any member knows, if the leader does not answer).
	Term, Applied, Lag uint64
	// Size is the database file's size in bytes, InUse the part that is in
	// use. Quota is the size from which on etcd refuses writes; zero if there is none
	// or the member does not report it (before etcd 3.6).
	Size, InUse, Quota int64
	Alarms             []string // "NOSPACE", "CORRUPT"
	// Latency is how long the answer took, a new connection included.
	Latency time.Duration
}

// Voters returns how many members have a vote and how many of those answer.
func (r Report) Voters() (all, healthy int) {
	for _, m := range r.Members {
		if m.Learner {
			continue
		}
		all++
		if m.Err == nil {
			healthy++
		}
	}
	return all, healthy
}

// Dead returns the started members that do not answer.
func (r Report) Dead() []MemberHealth {
	var dead []MemberHealth
	for _, m := range r.Members {
		if m.Started() && m.Err != nil {
			dead = append(dead, m)
		}
	}
	return dead
}

// DeadVoters returns the voting members that do not answer, without the one
// with that peer URL.
func (r Report) DeadVoters(peerURL string) []MemberHealth {
	return slices.DeleteFunc(r.Dead(), func(m MemberHealth) bool { return m.Learner || m.HasPeer(peerURL) })
}

// Others returns the entries of all members but the one with that ID; none
// has the ID zero.
func Others(members []MemberHealth, id uint64) []Member {
	var list []Member
	for _, m := range members {
		if m.ID != id {
			list = append(list, m.Member)
		}
	}
	return list
}

// HasQuorum reports whether enough voting members answer to make changes.
func (r Report) HasQuorum() bool {
	all, healthy := r.Voters()
	return all > 0 && healthy >= Quorum(all)
}

// Find returns the member with that id, false if there is none.
func (r Report) Find(id uint64) (MemberHealth, bool) {
	return first(r.Members, func(m MemberHealth) bool { return m.ID == id })
}

// Answers reports whether there is a member with that id and it answers.
func (r Report) Answers(id uint64) bool {
	m, found := r.Find(id)
	return found && m.Err == nil
}

// MayAdd reports whether etcd takes one more member: of several voting members,
// as many must be connected as make a quorum with one more (etcd v3.7,
// etcdserver/server.go, mayAddMember).
func (r Report) MayAdd() bool {
	all, healthy := r.Voters()
	return all == 1 || healthy >= Quorum(all+1)
}

// MayRemove returns nil if the cluster keeps its quorum without the member,
// else ErrLastVoter or ErrQuorum. A learner may always go.
func (r Report) MayRemove(id uint64) error {
	all, healthy := r.Voters()
	for _, m := range r.Members {
		if m.ID != id || m.Learner {
			continue
		}
		if m.Err == nil {
			healthy--
		}
		if all == 1 {
			return ErrLastVoter
		}
		if healthy < Quorum(all-1) {
			return ErrQuorum
		}
	}
	return nil
}

// Describe names members for people; it returns "" without members.
func Describe(members ...Member) string {
	var list []string
	for _, m := range members {
		var urls []string
		for _, u := range m.PeerURLs {
			urls = append(urls, quoted(u))
		}
		at := strings.Join(urls, ", ")
		if m.Name == "" {
			list = append(list, fmt.Sprintf("the learner at %s that has never started", at))
		} else {
			list = append(list, fmt.Sprintf("%s at %s", quoted(m.Name), at))
		}
	}
	return strings.Join(list, "; ")
}

// DescribeChange says how many failures the cluster tolerates before and after
// a change of its voting members.
func DescribeChange(before, after int) string {
	return fmt.Sprintf("etcd: %d → %d voting members, tolerates %d → %d failures",
		before, after, Tolerance(before), Tolerance(after))
}

// Quorum is how many of n voting members must agree.
func Quorum(n int) int { return n/2 + 1 }

// Tolerance is how many of n voting members may fail while the cluster goes
// on. It is 0 for n below 3.
func Tolerance(n int) int {
	if n < 1 {
		return 0
	}
	return n - Quorum(n)
}

// Course is how a join goes on.
type Course int

// The courses of a join. The last two are to be refused.
const (
	CourseAdd     Course = iota // etcd does not know the member yet
	CourseBegin                 // it was added and has not started
	CourseReplace               // it ran once and has lost its data
	CourseResume                // it has started, and its data is here
	CourseForeign               // the data here is not that of the member
	CourseTaken                 // it is alive, and its data is not here
)

// Course compares the member that has the peer URL of a machine, nil if none,
// with the data on that machine, nil if none.
func (r Report) Course(own *Member, data *Owner) Course {
	switch {
	case data != nil && (own == nil || data.Member != own.ID || r.ClusterID != 0 && data.Cluster != r.ClusterID):
		return CourseForeign
	case own == nil:
		return CourseAdd
	case !own.Started():
		return CourseBegin
	case data != nil:
		return CourseResume
	case r.Answers(own.ID):
		return CourseTaken
	}
	return CourseReplace
}
