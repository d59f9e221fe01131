package verify

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/plan/step"
	"github.com/hactl/hactl/app/cluster/internal/plan/view"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/report"
)

// AllowOutageFix is the fix that accepts an outage.
const AllowOutageFix = "to accept that: --allow-outage"

// route is an address at which clients look for the API.
type route struct {
	config.HostPort
	// addresses are those of a name, if they are known.
	addresses []netip.Addr
}

func (c *checker) route(to config.HostPort) route {
	if cluster := c.State.Cluster; cluster != nil {
		return route{to, cluster.Addresses[to.Host]}
	}
	return route{HostPort: to}
}

func (r route) key() string { return fmt.Sprint(r.HostPort, r.addresses) }

func (r route) equal(other route) bool {
	return r.HostPort == other.HostPort && slices.Equal(r.addresses, other.addresses)
}

func (r route) targets() (list []config.HostPort) {
	for _, a := range r.addresses {
		list = append(list, config.HostPort{Host: a.String(), Port: r.Port})
	}
	if len(list) == 0 {
		list = append(list, r.HostPort)
	}
	return list
}

// routes returns the endpoint, and then the other routes that Nodes use.
func (f *forecast) routes() []route {
	var others []route
	for _, byNode := range []map[string]route{f.uses, f.earlier} {
		for _, r := range byNode {
			if !r.equal(f.endpoint) && !slices.ContainsFunc(others, r.equal) {
				others = append(others, r)
			}
		}
	}
	slices.SortFunc(others, func(a, b route) int { return strings.Compare(a.key(), b.key()) })
	return append([]route{f.endpoint}, others...)
}

func (f *forecast) users(r route) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(f.uses)) {
		if f.uses[name].equal(r) || f.earlier[name].equal(r) {
			names = append(names, name)
		}
	}
	return names
}

// way leads to an API server, through a load balancer host or not.
type way struct{ balancer, server string }

func (f *forecast) ways(r route) (list []way) {
	for _, target := range r.targets() {
		address, _ := netip.ParseAddr(target.Host)
		owner := f.owners[address]
		for name, server := range f.servers {
			switch {
			case address.IsValid() && owner != "":
				if owner == name {
					list = append(list, way{server: name})
				}
			case !f.everBalanced[target] || address.IsLoopback():
				list = append(list, way{server: name})
			default:
				for via, lb := range f.balancers {
					if slices.Contains(lb.fronts, target) && slices.Contains(lb.servers, server.address) {
						list = append(list, way{via, name})
					}
				}
			}
		}
	}
	return list
}

// works reports whether a route has a way to a working API server that avoids a host.
func (f *forecast) works(r route, avoid string) bool {
	return slices.ContainsFunc(f.ways(r), func(p way) bool {
		return f.servers[p.server].works && (avoid == "" || p.server != avoid && p.balancer != avoid)
	})
}

// checkRoutes finds a route from which a step has taken a way, and left none that is known to work.
func (f *forecast) checkRoutes(t step.Task, before map[string][]way) *Violation {
	for i, r := range f.routes() {
		had, existed := before[r.key()]
		has := f.ways(r)
		switch lost := slices.ContainsFunc(had, func(p way) bool { return !slices.Contains(has, p) }); {
		case f.works(r, ""):
		case i > 0 && f.Intent.Rescues(): // only a node's own word says that it uses this route
		case !existed:
			return Violates(t.Host, "the new endpoint "+r.String()+" would lead to no API server", nil,
				"set controlPlaneEndpoint to an address of hosts that stay")
		case lost:
			return f.cutOff(f.hosts[t.Host], r, i == 0)
		}
	}
	return nil
}

// cutOff describes the loss of a route, which is the endpoint or else that of some Nodes.
func (f *forecast) cutOff(h spec.Host, r route, isEndpoint bool) *Violation {
	users := phases.Foreign(report.Names(f.users(r), report.Most))
	what := "it would stop serving the endpoint " + r.String()
	if !isEndpoint {
		what = "it would stop serving " + phases.Foreign(r.String()) + ", which nodes still use"
	}
	v := Violates(h.Name, what, errors.New("nothing else there is known to lead to an API server, so these would lose the cluster: "+users))
	switch {
	case !h.Absent && h.Role == spec.LoadBalancer:
		v.Fault.Fixes = []string{"set absent: true for it, and add new load balancers with another keepalived.routerID"}
	case isEndpoint && h.Role == spec.LoadBalancer:
		v.Fault.Fixes = []string{"add another load balancer to the file, or set controlPlaneEndpoint to an address that works without any"}
	case isEndpoint:
		v.Fault.Fixes = []string{"set controlPlaneEndpoint to an address that works without " + h.Name}
	default:
		v.Fault.Fixes = []string{"follow these steps: hactl help cluster.md nodes-use-an-old-address"}
		v.Skippable = h.Role == spec.LoadBalancer
	}
	if h.Absent && !v.Skippable {
		v.Fault.Fixes = append(v.Fault.Fixes, "or remove absent: true from "+h.Name)
	}
	if !h.Absent && isEndpoint && f.EndpointOf(&f.Spec.Cluster) != r.HostPort {
		v.Fault.Fixes = append(v.Fault.Fixes, "or keep controlPlaneEndpoint: "+r.String())
	}
	return v
}

// checkNeeds refuses a step on a node that has no way to the API. It runs after apply.
func (f *forecast) checkNeeds(s step.Step) *Violation {
	if f.Observed.Cluster == nil || s.Action != step.Join && !s.Has(step.NeedsEndpoint) {
		return nil
	}
	needed := f.endpoint
	if s.Action != step.Join { // nodes learn of the new endpoint through the old one
		needed = f.route(f.EndpointOf(f.Observed.Cluster.Config))
	}
	if slices.ContainsFunc(f.ways(needed), func(p way) bool { return s.Action != step.Join || p.server != s.Host }) {
		return nil
	}
	return Violates(s.Host, "it needs the endpoint "+needed.String()+", which leads to no API server", nil, view.LostEndpointFix)
}

// checkOutage refuses a restart for which no other host stands in.
func (f *forecast) checkOutage(s step.Step) *Violation {
	switch alone := f.works(f.endpoint, "") && !f.works(f.endpoint, s.Host); {
	case !s.Has(step.Restarts) || f.Consent.AllowOutage:
	case f.servers[s.Host] != nil && len(f.servers) == 1:
		return Violates(s.Host, "the API may be unavailable while it restarts", errors.New("it is the only control plane"), AllowOutageFix)
	case alone && s.Has(step.Reboots):
		return Violates(s.Host, "no other host can serve the endpoint "+f.endpoint.String()+" while it reboots", nil, AllowOutageFix)
	case alone && f.servers[s.Host] != nil:
		f.note("only %s serves the endpoint, so clients have to wait if its API server restarts", s.Host)
	}
	return nil
}
