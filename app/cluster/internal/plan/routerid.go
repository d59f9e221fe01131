package plan

import (
	"cmp"
	"fmt"

	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/vrrp"
	"github.com/hactl/hactl/phases/shared/report"
)

// RouterIDOf returns the VRRP ID of a host, zero if it has none. An earlier hactl does not report it, and
// has used the default unless the file names another.
func RouterIDOf(lb nodeinfo.LoadBalancer) int {
	if lb.VirtualIP == "" {
		return 0
	}
	return cmp.Or(lb.RouterID, config.DefaultRouterID)
}

// usedRouterID returns the VRRP ID that most hosts of a role have, zero if none has any. A host with another
// address counts only if it stays in service, and so takes its group along to the file's address.
func (b *builder) usedRouterID(role spec.Role) (id int) {
	votes := map[int]int{}
	for _, h := range b.Answering(role) {
		lb := b.Facts(h).LoadBalancer
		own := RouterIDOf(lb)
		isMember := lb.VirtualIP == b.Spec.VirtualIP().String() || lb.Enabled && !h.Absent
		if own == 0 || !isMember {
			continue
		}
		if votes[own]++; votes[own] > votes[id] {
			id = own
		}
	}
	return id
}

// balancerRouterID returns the VRRP ID for the load balancer hosts.
func (b *builder) balancerRouterID() int {
	return cmp.Or(int(b.Spec.Keepalived.RouterID), b.usedRouterID(spec.LoadBalancer), vrrp.DeriveID(b.Spec.VirtualIP()))
}

// noteUnknownRouterID warns if only hosts that were not heard can know the ID of the load balancer hosts.
func (b *builder) noteUnknownRouterID() {
	unheard := where(b.Spec.Present(spec.LoadBalancer), func(h spec.Host) bool { return b.Facts(h) == nil && !b.Lost(h) })
	isKnown := b.Spec.Keepalived.RouterID != 0 || b.usedRouterID(spec.LoadBalancer) != 0
	if len(unheard) > 0 && !isKnown && b.Spec.HasVirtualIP() {
		b.caveat(fmt.Sprintf("the load balancers get the router ID %d, because that of %s is not known; "+
			"if it differs, two hosts hold the virtual address until you apply the file with all of them",
			b.balancerRouterID(), report.Names(names(unheard), report.Most)))
	}
}

// repairConfig returns the configuration from which a node repairs itself if the cluster cannot say.
func (b *builder) repairConfig(h spec.Host) *config.Init {
	c := b.Spec.Init(h)
	if id := b.usedRouterID(spec.ControlPlane); id != 0 {
		c.Cluster.LoadBalancer = vrrp.Complete(c.Cluster.LoadBalancer, &config.LoadBalancer{RouterID: id})
	}
	return c
}
