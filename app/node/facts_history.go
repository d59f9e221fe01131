package node

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd/history"
	"github.com/hactl/hactl/internal/etcd/olddata"
)

// readHistory reads the records of recoveries, and the one that is under way.
func (s *survey) readHistory(ctx context.Context) {
	s.Recovery = history.ReadRecovery(ctx, s.m.Host)
	h := history.Read(ctx, s.m.Host)
	h.Traces = s.hasTracesOfRecovery(ctx)
	if len(h.Records) > 0 || h.Damaged || h.Traces {
		s.Etcd.History = &h
	}
}

// hasTracesOfRecovery reports whether this machine's member has founded its cluster in a recovery, or has
// taken the place of another cluster's member.
func (s *survey) hasTracesOfRecovery(ctx context.Context) bool {
	if s.member == nil || s.owner == nil || s.Etcd.ClusterID == history.DefaultID {
		return false
	}
	own := history.Member{
		ClusterID: s.owner.Cluster, ID: s.owner.Member,
		PeerURLs: strings.Split(s.member("initial-advertise-peer-urls"), ","), Token: s.member("initial-cluster-token"),
	}
	earlier := olddata.ClusterIDs(ctx, s.m.Host, cmp.Or(s.member("data-dir"), config.DefaultEtcdDir))
	isOther := func(id string) bool { return id != s.Etcd.ClusterID && id != history.DefaultID }
	return own.FoundedByRecovery() || slices.ContainsFunc(earlier, isOther)
}
