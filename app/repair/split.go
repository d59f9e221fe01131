package repair

import (
	"context"

	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/split"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/repair"
)

// checkOneEtcd refuses a machine whose member is on one side of a split, which no remedy of one machine ends.
// hactl cluster sees a split in the facts of its hosts.
func (s *session) checkOneEtcd(ctx context.Context) error {
	if s.in.Scope != "" || !s.task.Member {
		return nil
	}
	endpoints := repair.EtcdFlags(ctx, s.m.Host).ClientURLs()
	if s.task.IsNode() {
		if api, err := s.connect(ctx); err == nil {
			others, _ := roster.Members(ctx, api, "") // the flags name members, too
			endpoints = append(endpoints, others...)
		}
	}
	cluster, hangUp, err := s.m.DialEtcd(ctx, s.m.Host, s.task.CertDir, endpoints)
	if err != nil {
		return nil // the diagnosis says why
	}
	defer func() { _ = hangUp() }()
	_, err = cluster.Health(ctx)
	if found := split.Of(err); found != nil {
		return faults.CodeUnsafe.Fault(found.What(), found).With(found.OnNodes()...)
	}
	return nil
}
