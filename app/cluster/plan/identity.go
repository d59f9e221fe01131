package plan

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/step"
	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
)

// identify returns nil if the hosts have nothing of a cluster.
func (b *builder) identify() *step.Identity {
	id, c := &step.Identity{}, b.State.Cluster
	if c != nil {
		id.Created, id.Nodes, id.Unlisted = c.Created, slices.Sorted(maps.Keys(b.Nodes)), b.unlisted()
		if !c.Created.IsZero() {
			id.Age = c.Status.At.Sub(c.Created)
		}
	}
	if c != nil && c.Config != nil {
		id.Name, id.Endpoint = c.Config.Name, b.EndpointOf(c.Config).String()
		return id
	}
	var names, endpoints []string
	hosts := b.Answering(spec.ControlPlane)
	if !slices.ContainsFunc(hosts, func(h spec.Host) bool { return b.Facts(h).Joined() }) {
		hosts = b.Answering(spec.ControlPlane, spec.Worker)
	}
	for _, h := range hosts {
		f := b.Facts(h)
		if h.Role == spec.ControlPlane && f.Cluster.Name != "" {
			names = append(names, f.Cluster.Name)
		}
		endpoints = append(endpoints, b.endpointsOf(f)...)
	}
	if c == nil && len(names)+len(endpoints) == 0 {
		return nil
	}
	// An interrupted change, or an administrator, may have left some files with another value.
	id.Name, id.Endpoint = preferring(names, b.Spec.Cluster.Name), preferring(endpoints, b.EndpointOf(&b.Spec.Cluster).String())
	return id
}

// endpointsOf returns what the files of a host have as the cluster's endpoint.
func (b *builder) endpointsOf(f *view.HostState) (endpoints []string) {
	for _, url := range []string{f.Cluster.Server, f.Kubelet.Server} {
		if server := view.ServerOf(url); !server.IsZero() && !b.isDirect(server) {
			endpoints = append(endpoints, server.String())
		}
	}
	return endpoints
}

func preferring(values []string, wanted string) string {
	switch {
	case len(values) == 0:
		return ""
	case slices.Contains(values, wanted):
		return wanted
	}
	return values[0]
}

// isDirect reports whether an address may bypass the endpoint: a local balancer, or a control plane.
func (b *builder) isDirect(server config.HostPort) bool {
	address, err := netip.ParseAddr(server.Host)
	return server.Host == "localhost" || err == nil && (address.IsLoopback() ||
		slices.ContainsFunc(b.Spec.Hosts, func(h spec.Host) bool { return h.Role == spec.ControlPlane && h.Address == address }))
}

// unlisted returns the Nodes that the file does not list.
func (b *builder) unlisted() []string {
	nodes := maps.Clone(b.Nodes)
	for _, h := range b.Spec.Hosts {
		delete(nodes, h.Name)
	}
	return slices.Sorted(maps.Keys(nodes))
}

// checkDescribed refuses a file that describes another cluster than the one on its hosts.
func (b *builder) checkDescribed() {
	var usual config.Cluster
	usual.Default()
	id, file := b.Target, &b.Spec.Cluster
	if id == nil {
		return
	}
	const wrongHosts = "check the addresses in the file, and your SSH configuration, jump host or tunnel"
	// A file may leave out both settings. Only a command that gives up data insists on the name.
	named := file.Name != usual.Name || b.Intent == view.Rebuild || b.Intent == view.Destroy
	mayMove := b.Intent == view.Converge || b.Intent == view.Rescue || b.Intent == view.Relocate || file.ControlPlaneEndpoint.IsZero()
	switch endpoint := b.EndpointOf(file).String(); {
	case named && id.Name != "" && id.Name != file.Name:
		b.fail(faults.CodeUnsafe.Fault(fmt.Sprintf("the hosts belong to the cluster %q, but the file describes %q", textfile.Foreign(id.Name), file.Name),
			nil, wrongHosts, "if this is the cluster that you mean, set clusterName: "+textfile.Foreign(id.Name)))
	case !mayMove && id.Endpoint != "" && id.Endpoint != endpoint:
		b.fail(faults.CodeUnsafe.Fault(fmt.Sprintf("the cluster on these hosts has the endpoint %s, but the file has %s", id.Endpoint, endpoint),
			nil, wrongHosts, "if this is the cluster that you mean, set controlPlaneEndpoint: "+id.Endpoint))
	}
}

// Describes returns an error unless the hosts are what the file says, and belong to its cluster.
func Describes(s *spec.Spec, state *view.State) error {
	_, err := build(s, state, Options{}, view.Maintain, func(*builder) {})
	return err
}

// unlistedPlanes returns the control planes outside the file that lack the cluster's configuration,
// or all of them if the plan changes that.
func (b *builder) unlistedPlanes(all bool) []string {
	behind := b.State.Cluster.Status.Rollout
	return where(b.unlisted(), func(name string) bool {
		return b.Nodes[name].ControlPlane() && (all || behind != nil && slices.Contains(behind.Remaining, name))
	})
}
