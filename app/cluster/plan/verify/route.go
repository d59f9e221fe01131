package verify

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/report"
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

// leadsToServer reports whether a route leads to an API server that may work, other than that of one host.
func (f *forecast) leadsToServer(r route, except string) bool {
	p := f.picture(r)
	p.Members = nil
	p.Unlisted = ""
	return p.After(survival.Loss{Host: except, Parts: survival.APIServer}).Has(survival.Endpoint) != survival.No
}

// checkRoutes finds a route from which a step has taken something, and left nothing that is known to work.
func (f *forecast) checkRoutes(t step.Task, s step.Step, before map[string]survival.Picture) *Violation {
	for i, r := range f.routes() {
		had, existed := before[r.key()]
		has := f.withoutQuorum(f.picture(r))
		v := f.withoutQuorum(had).Becoming(has)
		switch {
		case i > 0 && f.Intent.Rescues(): // only a node's own word says that it uses this route
		case !existed && has.Has(survival.Endpoint) != survival.Yes:
			return Violates(t.Host, "the new endpoint "+r.String()+" would lead to no API server", nil,
				"set controlPlaneEndpoint to an address of hosts that stay")
		case v.Answer == survival.Yes || v.Need == survival.Quorum || s.Has(step.Stops) && t.Role != spec.LoadBalancer:
		case !v.Refuses():
			f.warnOfEndpoint()
		default:
			cut := f.cutOff(f.hosts[t.Host], r, i == 0)
			cut.Fault.Fixes = faults.Words(f.fixesOf(v)...).With(cut.Fault.Fixes...)
			return cut
		}
	}
	return nil
}

// cutOff describes the loss of a route, which is the endpoint or else that of some Nodes.
func (f *forecast) cutOff(h spec.Host, r route, isEndpoint bool) *Violation {
	users := textfile.Foreign(report.Names(f.users(r), report.Most))
	what := "it would stop serving the endpoint " + r.String()
	if !isEndpoint {
		what = "it would stop serving " + textfile.Foreign(r.String()) + ", which nodes still use"
	}
	v := Violates(h.Name, what, errors.New("nothing else there is known to lead to an API server, so these would lose the cluster: "+users))
	switch {
	case isEndpoint && h.Role == spec.ControlPlane && f.hasDeadEndpoint(): // nodes could not learn of another one
		v.Fault.Fixes = faults.Words(survival.LostEndpointFix)
		return v
	case !h.Absent && h.Role == spec.LoadBalancer:
		v.Fault.Fixes = faults.Words("set absent: true for it, and add new load balancers with another keepalived.routerID")
	case isEndpoint && h.Role == spec.LoadBalancer:
		v.Fault.Fixes = faults.Words("add another load balancer to the file, or set controlPlaneEndpoint to an address that works without any")
	case isEndpoint:
		v.Fault.Fixes = faults.Words("set controlPlaneEndpoint to an address that works without " + h.Name)
	default:
		v.Fault.Fixes = faults.Words("follow these steps: hactl help configuration.md nodes-use-an-old-address")
		v.Skippable = h.Role == spec.LoadBalancer
	}
	if h.Absent && !v.Skippable {
		v.Fault.Fixes = v.Fault.Fixes.And("or remove absent: true from " + h.Name)
	}
	if !h.Absent && isEndpoint && f.EndpointOf(&f.Spec.Cluster) != r.HostPort {
		v.Fault.Fixes = v.Fault.Fixes.And("or keep controlPlaneEndpoint: " + r.String())
	}
	return v
}

func (f *forecast) hasDeadEndpoint() bool {
	return f.Observed.Cluster != nil && view.DeadEndpoint(f.Observed.Cluster.Status) != nil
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
	joining := ""
	if s.Action == step.Join {
		joining = s.Host
	}
	if f.leadsToServer(needed, joining) {
		return nil
	}
	return Violates(s.Host, "it needs the endpoint "+needed.String()+", which leads to no API server", nil, survival.LostEndpointFix)
}
