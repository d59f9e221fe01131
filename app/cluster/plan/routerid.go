package plan

import (
	"cmp"
	"fmt"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/lb/vrrp"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/report"
)

// RouterIDOf returns the VRRP ID of a host, zero if it has none. An earlier hactl does not report it, and
// has used the default unless the file names another.
func RouterIDOf(lb nodeinfo.LoadBalancer) int {
	if lb.VirtualIP == "" || lb.RouterID < 0 || lb.RouterID > 255 {
		return 0
	}
	return cmp.Or(lb.RouterID, config.DefaultRouterID)
}

// ownRouterID returns the VRRP ID that a host has in this cluster, or zero. A host with another address
// counts only if it stays in service, and so takes its group along to the file's address.
func (b *builder) ownRouterID(h spec.Host) int {
	lb := b.Facts(h).LoadBalancer
	if lb.VirtualIP == b.Spec.VirtualIP().String() || lb.Enabled && !h.Absent {
		return RouterIDOf(lb)
	}
	return 0
}

// usedRouterID returns the VRRP ID that most hosts of a role have, zero if none has any.
func (b *builder) usedRouterID(role spec.Role) (id int) {
	votes := map[int]int{}
	for _, h := range b.Answering(role) {
		if own := b.ownRouterID(h); own != 0 {
			if votes[own]++; votes[own] > votes[id] {
				id = own
			}
		}
	}
	return id
}

// balancerRouterID returns the VRRP ID for a load balancer host. Only one that has none takes the word of the
// others, because a load balancer speaks only for itself.
func (b *builder) balancerRouterID(h spec.Host) int {
	if id := cmp.Or(int(b.Spec.Keepalived.RouterID), b.ownRouterID(h), b.usedRouterID(spec.LoadBalancer)); id != 0 {
		return id
	}
	id := vrrp.DeriveID(b.Spec.VirtualIP())
	unheard := where(b.Spec.Present(spec.LoadBalancer), func(h spec.Host) bool { return b.Facts(h) == nil && !b.Lost(h) })
	if len(unheard) > 0 && b.Spec.HasVirtualIP() {
		b.caveat(fmt.Sprintf("new load balancers get the router ID %d, because the ID of %s is not known; "+
			"if it differs, two hosts hold the virtual address until you set keepalived.routerID", id, report.Names(names(unheard), report.Most)))
	}
	return id
}
