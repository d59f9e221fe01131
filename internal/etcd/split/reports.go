package split

import (
	"errors"
	"slices"

	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/history"
)

// sided is an etcd.ErrClusters that has a report of each cluster.
type sided interface {
	error
	Sides() []etcd.Report
	Histories() []history.History
}

// Of returns the split behind an error of etcd's Health, nil if there is none.
func Of(err error) *Split {
	found, is := errors.AsType[sided](err)
	if !is {
		return nil
	}
	var sides []Side
	for i, r := range found.Sides() {
		side := Side{ClusterID: history.FormatID(r.ClusterID), Quorum: r.HasQuorum(), History: found.Histories()[i]}
		side.Voters, _ = r.Voters()
		for _, m := range r.Members {
			if (history.Member{ClusterID: r.ClusterID, ID: m.ID, PeerURLs: m.PeerURLs}).FoundedByRecovery() {
				side.History.Traces = true
			}
			if m.Err == nil && !m.Learner {
				side.Hosts = append(side.Hosts, m.Title())
			}
		}
		sides = append(sides, side)
	}
	return New(sides, 0)
}

// Own is a machine's member of etcd.
type Own struct {
	etcd.Owner
	// Name tells it from another member that was restored with the same IDs.
	Name string
}

// Side takes the result of etcd's Health, and returns the report of the member's own cluster. Members that
// have gone to other clusters are in it as silent ones. The error is etcd.ErrUnreachable if only other clusters answer.
func (o Own) Side(r etcd.Report, err error) (etcd.Report, error) {
	reports := []etcd.Report{r}
	if found, is := errors.AsType[sided](err); is {
		reports = found.Sides()
	} else if err != nil {
		return r, err
	}
	for _, r := range reports {
		isTwin := func(m etcd.MemberHealth) bool { return m.ID == o.Member && m.Name != o.Name }
		if r.ClusterID == o.Cluster && !slices.ContainsFunc(r.Members, isTwin) {
			return r, nil
		}
	}
	return etcd.Report{}, etcd.ErrUnreachable
}
