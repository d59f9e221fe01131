package observe

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app/cluster/internal/fleet"
	"github.com/hactl/hactl/app/cluster/internal/plan"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/phases/upgrade"
)

const created = "{.metadata.creationTimestamp}"

// identity asks the cluster what it is. Only Apply cannot do without its configuration.
func (o *observer) identity(ctx context.Context, via *fleet.Host) (err error) {
	c := o.state.Cluster
	born, _ := via.Query(ctx, fleet.Call{Argv: plan.Kubectl(o.spec, via.Host, "get", "namespace", "kube-system", "--output", "jsonpath="+created)})
	c.Created, _ = time.Parse(time.RFC3339, string(born)) // it is only shown
	if c.Config, err = Config(ctx, via); err != nil {
		if o.depth == Full {
			return err
		}
		return nil
	}
	if o.depth >= Nodes {
		c.Addresses = map[string][]netip.Addr{}
		for _, name := range slices.Compact([]string{c.Config.ControlPlaneEndpoint.Host, o.spec.Cluster.ControlPlaneEndpoint.Host}) {
			c.Addresses[name] = resolve(ctx, via, name)
		}
	}
	if o.depth == Full && plan.UpgradeDue(o.spec, &o.state) {
		c.Upgrade, err = fleet.Ask[upgrade.Plan](ctx, via, "upgrade", "plan", o.spec.Cluster.Version)
	}
	return err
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
