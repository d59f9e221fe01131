package bootstrap

import (
	"context"
	"errors"
	"slices"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/lb/vrrp"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
)

// checkGroup refuses to found a VRRP group whose ID another one has. It does not delay a restore, nor
// ask again once this node belongs to the group.
func checkGroup(ctx context.Context, m *app.Machine, in InitInput) error {
	lb := in.Config.Cluster.LoadBalancer
	if lb == nil || lb.Unicast || in.Saved != nil {
		return nil
	}
	group := vrrp.Group{ID: lb.RouterID, Address: lb.VirtualIP}
	if file, _ := m.Host.ReadFile(ctx, vrrp.ConfigFile); vrrp.Configured(file) == group {
		return nil
	}
	n := vrrp.Newcomer{Group: group, Device: lb.Interface, Own: in.Config.Local.Address, Setting: "loadBalancer.routerID (--virtual-router-id)"}
	if c := n.Check(ctx); c != nil {
		return faults.CodePreflight.Fault(c.What, errors.New(c.Why), c.Fix)
	}
	return nil
}

// checkVirtualNetwork judges a virtual address outside this machine's networks before a whole run. Preflight
// refuses it too, but only after a preparation has installed everything.
func checkVirtualNetwork(m *app.Machine, in InitInput, o workflow.Options) error {
	lb := in.Config.Cluster.LoadBalancer
	if lb == nil || len(o.Only) > 0 || slices.Contains(o.Skip, loadbalancer.NodePhase().Name) {
		return nil
	}
	own, _ := m.Addresses() // without them, preflight decides
	switch c := vrrp.Outside(lb.VirtualIP, own); {
	case c == nil:
	case lb.Interface != "":
		o.Notify(m.Warning(c.OnlyIfRouted()))
	case in.Prepare != nil:
		return faults.CodePreflight.Fault(c.What, errors.New(c.Why), c.Fix, vrrp.Routed)
	}
	return nil
}
