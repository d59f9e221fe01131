package loadbalancer

import (
	"context"
	"net/netip"
	"slices"

	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/port/kube"
)

// remainingPeers returns the peers that may still be control planes, at most maxServers.
// The sync unit may not read Nodes, so only the phase drops those that have left.
func (b *OnNode) remainingPeers(ctx context.Context, peers []netip.Addr) []netip.Addr {
	// With Force, files are compared for manual changes, and a stale peer is not one.
	if len(peers) > 0 && b.API != nil && !b.Force {
		if current := controlPlanes(ctx, b.API()); len(current) > 0 {
			peers = slices.DeleteFunc(peers, func(a netip.Addr) bool { return !current[a] })
		}
	}
	return peers[:min(len(peers), maxServers)]
}

// controlPlanes returns the advertised addresses of all control planes, including those
// that are down. It returns none if one is unknown.
func controlPlanes(ctx context.Context, api kube.API) map[netip.Addr]bool {
	ctx, cancel := context.WithTimeout(ctx, AskLimit)
	defer cancel()
	nodes, err := roster.Nodes(ctx, api)
	if err != nil {
		return nil
	}
	addresses, names := map[netip.Addr]bool{}, map[string]bool{}
	for _, s := range Names(ctx, api) {
		addresses[s.Address.Addr()], names[s.Name] = true, true
	}
	for i := range nodes {
		if !names[nodes[i].Name] {
			return nil
		}
	}
	return addresses
}
