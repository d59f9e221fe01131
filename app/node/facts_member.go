package node

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/etcd/datadir"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// readMembership reads which members this machine's member counts as its cluster, from the member or else from its data.
func (s *survey) readMembership(ctx context.Context) {
	if s.member == nil || s.owner == nil {
		return
	}
	r, err := s.askOwnCluster(ctx)
	if err != nil {
		stored, _ := datadir.OrLocal(s.m.DataDirs).Members(s.member("data-dir")) // the diagnosis reports damage
		for _, m := range stored {
			r.Members = append(r.Members, etcd.MemberHealth{Member: m, Err: err})
		}
	}
	s.readMemberNames(ctx, r)
	s.Etcd.Voters, _ = r.Voters()
	s.Etcd.Quorum = r.HasQuorum()
	peers := strings.Split(s.member("initial-advertise-peer-urls"), ",")
	s.Etcd.Misaddressed = slices.ContainsFunc(r.Members, func(m etcd.MemberHealth) bool {
		return m.ID == s.owner.Member && !slices.ContainsFunc(peers, m.HasPeer)
	})
}

// readMemberNames asks at the peer URL if a report is empty: a member that has started without a quorum answers only there.
func (s *survey) readMemberNames(ctx context.Context, r etcd.Report) {
	var members []etcd.Member
	for _, m := range r.Members {
		members = append(members, m.Member)
	}
	if len(members) == 0 {
		peerURL, _, _ := strings.Cut(s.member("initial-advertise-peer-urls"), ",")
		members, _, _ = s.m.EtcdPresence(ctx, s.m.Host, s.certDir, peerURL) // then they are not known
	}
	for _, m := range members {
		named := nodeinfo.EtcdMember{Name: m.Name}
		if len(m.PeerURLs) > 0 {
			named.Address = etcd.HostOf(m.PeerURLs[0])
		}
		s.Etcd.Members = append(s.Etcd.Members, named)
	}
}

// readExtent may fail for a member with a quorum, whose database changes while it is copied.
func (s *survey) readExtent(ctx context.Context) {
	if s.member == nil || s.owner == nil {
		return
	}
	dirs := database.Dirs{Data: cmp.Or(s.member("data-dir"), config.DefaultEtcdDir), Log: s.logDir}
	extent, err := snapshot.ReadExtent(ctx, s.m.Host, dirs)
	if s.ok(err) {
		s.Etcd.Extent = extent
	}
}

func (s *survey) askOwnCluster(ctx context.Context) (etcd.Report, error) {
	cluster, hangUp, err := s.m.DialEtcd(ctx, s.m.Host, s.certDir, s.member.ClientURLs())
	if err != nil {
		return etcd.Report{}, err
	}
	defer func() { _ = hangUp() }()
	own := split.Own{Owner: *s.owner, Name: s.member("name")}
	r, err := own.Side(cluster.Health(ctx))
	if err != nil || !r.HasQuorum() { // one missed answer proves nothing
		return own.Side(cluster.Health(ctx))
	}
	return r, nil
}
