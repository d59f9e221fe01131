package plan

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/shared/report"
)

const (
	allowOutage  = "to accept that: --allow-outage"
	deadEndpoint = "the endpoint does not work"
	lostEndpoint = "follow these steps: hactl help cluster.md the-endpoint-is-lost"
)

// ServerOf returns the host and the port of an API server's URL, zero if it has none.
func ServerOf(url string) config.HostPort {
	server, err := config.ParseHostPort(strings.TrimSuffix(strings.TrimPrefix(url, "https://"), "/"))
	if err != nil {
		return config.HostPort{}
	}
	server.Port = cmp.Or(server.Port, 443)
	return server
}

// EndpointEntry returns how a control plane has found the endpoint, or nil.
func EndpointEntry(s *health.Status) *health.APIServer {
	if i := slices.IndexFunc(s.APIServers.Items, func(s health.APIServer) bool { return s.Name == "" }); i >= 0 {
		return &s.APIServers.Items[i]
	}
	return nil
}

// DeadEndpoint returns a finding if a control plane gets no answer from the endpoint.
func DeadEndpoint(s *health.Status) []phases.Finding {
	e := EndpointEntry(s)
	if e == nil || e.State == health.OK {
		return nil
	}
	return []phases.Finding{{
		What: deadEndpoint, Why: phases.Foreign(e.URL + ": " + string(e.State)),
		Fix: []string{"see what is wrong: hactl cluster status", "if what has served it is gone, " + lostEndpoint},
	}}
}

// IsDeadEndpoint reports whether a finding is that of DeadEndpoint.
func IsDeadEndpoint(f phases.Finding) bool { return f.What == deadEndpoint }

// endpointOf returns where the clients of a configuration connect.
func (b *builder) endpointOf(c *config.Cluster) config.HostPort {
	plane := b.spec.Present(spec.ControlPlane)[0]
	if i := slices.IndexFunc(b.spec.Hosts, func(h spec.Host) bool { return b.state.Cluster != nil && h.Name == b.state.Cluster.Via }); i >= 0 {
		plane = b.spec.Hosts[i]
	}
	return (&config.Init{Cluster: *c, Local: b.spec.APIServer(plane)}).Endpoint()
}

// route is an address at which clients look for the API.
type route struct {
	config.HostPort
	// addresses are those of a name, if they are known.
	addresses []netip.Addr
}

func (b *builder) route(to config.HostPort) route {
	if c := b.state.Cluster; c != nil {
		return route{to, c.Addresses[to.Host]}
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
func (f *forecast) checkRoutes(t Task, before map[string][]way) *violation {
	for i, r := range f.routes() {
		had, existed := before[r.key()]
		has := f.ways(r)
		switch lost := slices.ContainsFunc(had, func(p way) bool { return !slices.Contains(has, p) }); {
		case f.works(r, ""):
		case i > 0 && f.intent.rescues(): // only a node's own word says that it uses this route
		case !existed:
			return violates(t.Host, "the new endpoint "+r.String()+" would lead to no API server", nil,
				"set controlPlaneEndpoint to an address of hosts that stay")
		case lost:
			return f.cutOff(f.hosts[t.Host], r, i == 0)
		}
	}
	return nil
}

// cutOff describes the loss of a route, which is the endpoint or else that of some Nodes.
func (f *forecast) cutOff(h spec.Host, r route, isEndpoint bool) *violation {
	users := phases.Foreign(report.Names(f.users(r), report.Most))
	what := "it would stop serving the endpoint " + r.String()
	if !isEndpoint {
		what = "it would stop serving " + phases.Foreign(r.String()) + ", which nodes still use"
	}
	v := violates(h.Name, what, errors.New("nothing else there is known to lead to an API server, so these would lose the cluster: "+users))
	switch {
	case !h.Absent && h.Role == spec.LoadBalancer:
		v.fault.Fixes = []string{"set absent: true for it, and add new load balancers with another keepalived.routerID"}
	case isEndpoint && h.Role == spec.LoadBalancer:
		v.fault.Fixes = []string{"add another load balancer to the file, or set controlPlaneEndpoint to an address that works without any"}
	case isEndpoint:
		v.fault.Fixes = []string{"set controlPlaneEndpoint to an address that works without " + h.Name}
	default:
		v.fault.Fixes = []string{"follow these steps: hactl help cluster.md nodes-use-an-old-address"}
		v.skippable = h.Role == spec.LoadBalancer
	}
	if h.Absent && !v.skippable {
		v.fault.Fixes = append(v.fault.Fixes, "or remove absent: true from "+h.Name)
	}
	if !h.Absent && isEndpoint && f.endpointOf(&f.spec.Cluster) != r.HostPort {
		v.fault.Fixes = append(v.fault.Fixes, "or keep controlPlaneEndpoint: "+r.String())
	}
	return v
}

// checkNeeds refuses a step on a node that has no way to the API. It runs after apply.
func (f *forecast) checkNeeds(s Step) *violation {
	if f.state.Cluster == nil || s.Action != Join && !s.Has(NeedsEndpoint) {
		return nil
	}
	needed := f.endpoint
	if s.Action != Join { // nodes learn of the new endpoint through the old one
		needed = f.route(f.endpointOf(f.state.Cluster.Config))
	}
	if slices.ContainsFunc(f.ways(needed), func(p way) bool { return s.Action != Join || p.server != s.Host }) {
		return nil
	}
	return violates(s.Host, "it needs the endpoint "+needed.String()+", which leads to no API server", nil, lostEndpoint)
}

// checkOutage refuses a restart for which no other host stands in.
func (f *forecast) checkOutage(s Step) *violation {
	switch alone := f.works(f.endpoint, "") && !f.works(f.endpoint, s.Host); {
	case !s.Has(Restarts) || f.options.AllowOutage:
	case f.servers[s.Host] != nil && len(f.servers) == 1:
		return violates(s.Host, "the API may be unavailable while it restarts", errors.New("it is the only control plane"), allowOutage)
	case alone && s.Has(Reboots):
		return violates(s.Host, "no other host can serve the endpoint "+f.endpoint.String()+" while it reboots", nil, allowOutage)
	case alone && f.servers[s.Host] != nil:
		f.note("only %s serves the endpoint, so clients have to wait if its API server restarts", s.Host)
	}
	return nil
}
