package node

import (
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/internal/datadir"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/split"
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
	s.Etcd.Voters, _ = r.Voters()
	s.Etcd.Quorum = r.HasQuorum()
	peers := strings.Split(s.member("initial-advertise-peer-urls"), ",")
	s.Etcd.Misaddressed = slices.ContainsFunc(r.Members, func(m etcd.MemberHealth) bool {
		return m.ID == s.owner.Member && !slices.ContainsFunc(peers, m.HasPeer)
	})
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
