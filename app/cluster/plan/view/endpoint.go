package view

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/health"
)

const deadEndpoint = "the endpoint does not work"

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
func DeadEndpoint(s *health.Status) []faults.Finding {
	e := EndpointEntry(s)
	if e == nil || e.State == health.OK {
		return nil
	}
	return []faults.Finding{{
		Code: faults.EndpointDown, What: deadEndpoint, Why: textfile.Foreign(e.URL + ": " + string(e.State)),
		Fix: faults.Words("see what is wrong: hactl cluster status", "if what has served it is gone, "+survival.LostEndpointFix),
	}}
}

// EndpointOf returns where the clients of a configuration connect.
func (v *View) EndpointOf(c *config.Cluster) config.HostPort {
	plane := v.Spec.Present(spec.ControlPlane)[0]
	if i := slices.IndexFunc(v.Spec.Hosts, func(h spec.Host) bool { return v.State.Cluster != nil && h.Name == v.State.Cluster.Via }); i >= 0 {
		plane = v.Spec.Hosts[i]
	}
	return (&config.Init{Cluster: *c, Local: v.Spec.APIServer(plane)}).Endpoint()
}

// ServerAddresses returns the addresses of servers of the form NAME=ADDRESS:PORT.
func ServerAddresses(servers []string) (list []netip.Addr) {
	for _, server := range servers {
		if address, err := netip.ParseAddrPort(server[strings.LastIndex(server, "=")+1:]); err == nil {
			list = append(list, address.Addr())
		}
	}
	return list
}

// IsControlPlane reports whether the cluster or the file has a control plane at an address.
func (v *View) IsControlPlane(address netip.Addr) bool {
	for _, n := range v.Nodes {
		if n.ControlPlane() && n.Address == address.String() {
			return true
		}
	}
	return slices.ContainsFunc(v.Spec.Hosts, func(h spec.Host) bool { return h.Role == spec.ControlPlane && h.Address == address })
}

// Balances reports whether a host runs hactl's load balancer.
func (v *View) Balances(h spec.Host) bool {
	return h.Role == spec.LoadBalancer || h.Role == spec.ControlPlane && v.Spec.Cluster.LoadBalancer != nil
}
