package app

import (
	"context"
	"strconv"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/lb/vrrp"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
)

// CompleteRouterID gives a load balancer without a VRRP ID the one that this node has or had for
// its address, or else a derived one.
func (m *Machine) CompleteRouterID(ctx context.Context, c *config.Cluster) {
	lb := c.LoadBalancer
	if lb == nil || lb.RouterID != 0 {
		return
	}
	for _, g := range m.knownGroups(ctx) {
		if g.Address == lb.VirtualIP && g.ID != 0 {
			c.LoadBalancer = vrrp.Complete(lb, &config.LoadBalancer{RouterID: g.ID})
			return
		}
	}
	c.LoadBalancer = vrrp.Complete(lb, nil)
}

// knownGroups returns what Keepalived's file, the sync unit and the journal say, in that order.
// A file that is missing or damaged says nothing.
func (m *Machine) knownGroups(ctx context.Context) []vrrp.Group {
	parse := func(address, id string) (g vrrp.Group) {
		g.Address, _, _ = config.ParseVirtualIP(address)
		g.ID, _ = strconv.Atoi(id)
		return g
	}
	file, _ := m.Host.ReadFile(ctx, vrrp.ConfigFile)
	unit, _ := m.Host.ReadFile(ctx, loadbalancer.SyncFile)
	flag := func(name string) string { return strings.Join(units.Values(unit, name), "") }
	groups := []vrrp.Group{vrrp.Configured(file), parse(flag("virtual-ip"), flag("router-id"))}
	if m.Record != nil {
		const prefix = "highAvailability.loadBalancer."
		groups = append(groups, parse(m.Record.Config[prefix+"virtualIP"], m.Record.Config[prefix+"routerID"]))
	}
	return groups
}
