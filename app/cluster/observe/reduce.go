package observe

import (
	"context"
	"slices"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/internal/nodeinfo"
)

// askFacts is the only way in which facts reach a plan or a diagnosis.
func askFacts(ctx context.Context, s *spec.Spec, h *fleet.Host, args ...string) (*nodeinfo.Facts, error) {
	facts, err := fleet.Ask[nodeinfo.Facts](ctx, h, args...)
	if err == nil && h.Role.Untrusted() {
		reduce(facts, s, h.Host)
	}
	return facts, err
}

// reduce removes what the facts of a worker or a load balancer say about the cluster and its other hosts.
func reduce(f *nodeinfo.Facts, s *spec.Spec, h spec.Host) {
	f.Cluster, f.Moves, f.Shared, f.EtcdClients = nodeinfo.Cluster{}, nil, nil, nil
	f.KubeVIP = nil
	f.Recovery = nil
	f.Leaving = nil
	f.Etcd.History = nil
	f.Etcd.Members = nil
	f.Etcd.Extent = nil
	f.EtcdStalled = nil
	f.Etcd.Term, f.Etcd.Index, f.Etcd.Recovering = 0, 0, false
	isOther := func(other spec.Host) bool { return other.Address.String() == f.LoadBalancer.VirtualIP }
	if slices.ContainsFunc(s.Hosts, isOther) {
		f.LoadBalancer.VirtualIP = ""
	}
	const maxOtherPorts = 64
	f.LoadBalancer.OtherPorts = f.LoadBalancer.OtherPorts[:min(len(f.LoadBalancer.OtherPorts), maxOtherPorts)]
	// It has no part in etcd, whose damage decides whether the cluster needs a recovery.
	f.Damage = slices.DeleteFunc(f.Damage, func(d nodeinfo.Damage) bool { return d.Kind == nodeinfo.KindEtcdData })
	for i := range f.Damage {
		f.Damage[i].Node = h.Name
	}
}
