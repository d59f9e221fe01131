package etcd

import (
	"cmp"
	"context"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/etcd/snapshot"
)

// ownSide is a source without the members of other clusters.
type ownSide struct {
	snapshot.Source
	member split.Own
}

func (s ownSide) Health(ctx context.Context) (etcd.Report, error) {
	return s.member.Side(s.Source.Health(ctx))
}

// ownSource returns the source that has the data of this machine's member: its cluster, or its files if it does not run.
func (n node) ownSource(ctx context.Context, m *app.Machine) (snapshot.Source, error) {
	flags, err := MemberFlags(ctx, m.Host)
	if err != nil {
		return nil, err
	}
	if flags == nil || n.own == nil {
		return nil, faults.CodeUsage.Fault("this machine has no member of etcd with data", nil, "leave out --own-member")
	}
	dirs := database.Dirs{Data: cmp.Or(flags("data-dir"), config.DefaultEtcdDir), Log: flags("wal-dir")}
	stopped := database.Stopped{Dirs: dirs, Owner: *n.own, Name: flags("name")}
	if _, err := stopped.Health(ctx); err == nil {
		return stopped, nil
	}
	return ownSide{Source: n.source, member: split.Own{Owner: *n.own, Name: flags("name")}}, nil
}
