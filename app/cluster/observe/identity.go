package observe

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hactl/hactl/app/cluster/fleet"
	"github.com/hactl/hactl/app/cluster/plan"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/phases/upgrade"
)

const created = "{.metadata.creationTimestamp}"

// identity asks the cluster what it is. Only Apply cannot do without its configuration.
func (o *observer) identity(ctx context.Context, via *fleet.Host) (err error) {
	c := o.state.Cluster
	var objects errgroup.Group
	objects.Go(func() error { return o.ownObjects(ctx, via) })
	c.Config, err = Config(ctx, via)
	err = cmp.Or(err, objects.Wait())
	if err != nil && o.asks.RequireConfig {
		return err
	}
	if c.Config == nil {
		return nil
	}
	if o.asks.Addresses {
		c.Addresses = map[string][]netip.Addr{}
		for _, name := range slices.Compact([]string{c.Config.ControlPlaneEndpoint.Host, o.spec.Cluster.ControlPlaneEndpoint.Host}) {
			c.Addresses[name] = resolve(ctx, via, name)
		}
	}
	if o.asks.Upgrade && plan.UpgradeDue(o.spec, &o.state) {
		c.Upgrade, err = fleet.Ask[upgrade.Plan](ctx, via, "upgrade", "plan", o.spec.Cluster.Version)
		return err
	}
	return nil
}

// resolve returns the addresses that a name has for a host, whose /etc/hosts may differ from the
// operator's. It returns none for an address, and after an error.
func resolve(ctx context.Context, h *fleet.Host, name string) (list []netip.Addr) {
	if _, err := netip.ParseAddr(name); err == nil || !spec.IsName(strings.ToLower(name)) {
		return nil
	}
	out, _ := h.Query(ctx, fleet.Call{Argv: []string{"getent", "ahosts", name}})
	for line := range strings.Lines(string(out)) {
		text, _, _ := strings.Cut(line, " ")
		if a, err := netip.ParseAddr(text); err == nil && !slices.Contains(list, a.Unmap()) {
			list = append(list, a.Unmap())
		}
	}
	return list
}

// nodeAges reads when the Nodes were created, if a host says that it has yet to finish its join.
// After an error, they count as old.
func (o *observer) nodeAges(ctx context.Context, via *fleet.Host) {
	c := o.state.Cluster
	if !slices.ContainsFunc(o.spec.Present(spec.ControlPlane, spec.Worker), func(h spec.Host) bool {
		_, listed := c.Nodes[h.Name]
		return listed && o.state.Hosts[h.Name] != nil && !o.state.Hosts[h.Name].Joined()
	}) {
		return
	}
	const ages = `jsonpath={range .items[*]}{.metadata.name}=` + created + ` {end}`
	out, _ := via.Query(ctx, fleet.Call{Argv: plan.Kubectl(o.spec, via.Host, "get", "nodes", "--output", ages)})
	for _, field := range strings.Fields(string(out)) {
		name, text, _ := strings.Cut(field, "=")
		if n, listed := c.Nodes[name]; listed {
			n.CreationTimestamp.Time, _ = time.Parse(time.RFC3339, text)
			c.Nodes[name] = n
		}
	}
}
