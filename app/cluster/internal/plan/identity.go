package plan

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/hactl/hactl/app/cluster/internal/advice"
	"github.com/hactl/hactl/app/cluster/internal/spec"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/shared/report"
)

// Identity is what a cluster says about itself. If its API does not answer, only the name and the
// endpoint are known, or one of them, from the files of its hosts.
type Identity struct {
	Name     string    `json:"name,omitempty"`
	Endpoint string    `json:"endpoint,omitempty"`
	Created  time.Time `json:"created,omitzero"`
	Nodes    []string  `json:"nodes,omitempty"`
	// Unlisted are those of the Nodes that the file does not list.
	Unlisted []string `json:"unlisted,omitempty"`

	// Age is by the clock of a control plane, zero if it is not known.
	Age time.Duration `json:"-"`
}

// identify returns nil if the hosts have nothing of a cluster.
func (b *builder) identify() *Identity {
	id, c := &Identity{}, b.state.Cluster
	if c != nil {
		id.Created, id.Nodes, id.Unlisted = c.Created, slices.Sorted(maps.Keys(b.nodes)), b.unlisted()
		if !c.Created.IsZero() {
			id.Age = c.Status.At.Sub(c.Created)
		}
	}
	if c != nil && c.Config != nil {
		id.Name, id.Endpoint = c.Config.Name, b.endpointOf(c.Config).String()
		return id
	}
	var names, endpoints []string
	hosts := b.answering(spec.ControlPlane)
	if !slices.ContainsFunc(hosts, func(h spec.Host) bool { return b.facts(h).Joined() }) {
		hosts = b.answering(spec.ControlPlane, spec.Worker)
	}
	for _, h := range hosts {
		f := b.facts(h)
		if h.Role == spec.ControlPlane && f.Cluster.Name != "" {
			names = append(names, f.Cluster.Name)
		}
		endpoints = append(endpoints, b.endpointsOf(f)...)
	}
	if c == nil && len(names)+len(endpoints) == 0 {
		return nil
	}
	// An interrupted change, or an administrator, may have left some files with another value.
	id.Name, id.Endpoint = preferring(names, b.spec.Cluster.Name), preferring(endpoints, b.endpointOf(&b.spec.Cluster).String())
	return id
}

// endpointsOf returns what the files of a host have as the cluster's endpoint.
func (b *builder) endpointsOf(f *HostState) (endpoints []string) {
	for _, url := range []string{f.Cluster.Server, f.Kubelet.Server} {
		if server := ServerOf(url); !server.IsZero() && !b.isDirect(server) {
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
		slices.ContainsFunc(b.spec.Hosts, func(h spec.Host) bool { return h.Role == spec.ControlPlane && h.Address == address }))
}

// unlisted returns the Nodes that the file does not list.
func (b *builder) unlisted() []string {
	nodes := maps.Clone(b.nodes)
	for _, h := range b.spec.Hosts {
		delete(nodes, h.Name)
	}
	return slices.Sorted(maps.Keys(nodes))
}

// checkDescribed refuses a file that describes another cluster than the one on its hosts.
func (b *builder) checkDescribed() {
	var usual config.Cluster
	usual.Default()
	id, file := b.Target, &b.spec.Cluster
	if id == nil {
		return
	}
	const wrongHosts = "check the addresses in the file, and your SSH configuration, jump host or tunnel"
	// A file may leave out both settings. Only a command that gives up data insists on the name.
	named := file.Name != usual.Name || b.intent == rebuild || b.intent == destroy
	mayMove := b.intent == converge || b.intent == rescue || b.intent == relocate || file.ControlPlaneEndpoint.IsZero()
	switch endpoint := b.endpointOf(file).String(); {
	case named && id.Name != "" && id.Name != file.Name:
		b.fail(phases.CodeUnsafe.Fault(fmt.Sprintf("the hosts belong to the cluster %q, but the file describes %q", phases.Foreign(id.Name), file.Name),
			nil, wrongHosts, "if this is the cluster that you mean, set clusterName: "+phases.Foreign(id.Name)))
	case !mayMove && id.Endpoint != "" && id.Endpoint != endpoint:
		b.fail(phases.CodeUnsafe.Fault(fmt.Sprintf("the cluster on these hosts has the endpoint %s, but the file has %s", id.Endpoint, endpoint),
			nil, wrongHosts, "if this is the cluster that you mean, set controlPlaneEndpoint: "+id.Endpoint))
	}
}

// Describes returns an error unless the hosts are what the file says, and belong to its cluster.
func Describes(s *spec.Spec, state *State) error {
	_, err := build(s, state, Options{}, maintain, func(*builder) {})
	return err
}

// foreign returns a violation for a host without a CA that shows its cluster, if it works for
// machines that neither the file nor the cluster knows.
func (b *builder) foreign(h spec.Host) *violation {
	f, leave := b.facts(h), "remove "+h.Name+" from the file"
	switch {
	case f.Role == nodeinfo.None && f.LoadBalancer.Enabled && !b.keepsEndpoint(h):
		if servers := serverAddresses(f.LoadBalancer.Servers); len(servers) > 0 && !slices.ContainsFunc(servers, b.isControlPlane) {
			return violates(h.Name, "it is the load balancer of another cluster",
				fmt.Errorf("its servers are %s", phases.Foreign(report.Names(f.LoadBalancer.Servers, report.Most))),
				leave,
				"if that cluster is gone, first run there: "+advice.On(h.Name, "systemctl disable --now keepalived haproxy"))
		}
	case f.Role == nodeinfo.EtcdHost && !slices.ContainsFunc(b.answering(spec.ControlPlane), b.usesEtcd):
		strangers := where(f.EtcdClients, func(client string) bool {
			return !slices.ContainsFunc(b.spec.Hosts, func(own spec.Host) bool {
				return own.Address.String() == client && (own.Role == spec.Etcd || !b.facts(own).bare())
			})
		})
		if len(strangers) > 0 {
			return violates(h.Name, "its etcd serves another cluster",
				fmt.Errorf("these clients are connected: %s", phases.Foreign(report.Names(strangers, report.Most))),
				leave, "if they no longer need it, stop them first")
		}
	}
	return nil
}

// usesEtcd reports whether a control plane trusts an etcd CA, which all hosts are known to share.
func (b *builder) usesEtcd(h spec.Host) bool {
	return b.facts(h).Joined() && b.facts(h).EtcdCACertHash != ""
}

func (b *builder) isControlPlane(address netip.Addr) bool {
	address = nodeinfo.Successor(b.Moves, address)
	for _, n := range b.nodes {
		if n.ControlPlane() && n.Address == address.String() {
			return true
		}
	}
	return slices.ContainsFunc(b.spec.Hosts, func(h spec.Host) bool { return h.Role == spec.ControlPlane && h.Address == address })
}

// keepsEndpoint reports whether a recovery, whose control planes may all be new, finds the file's
// endpoint on a load balancer.
func (b *builder) keepsEndpoint(h spec.Host) bool {
	lb, want := b.facts(h).LoadBalancer, b.spec.VirtualIP()
	if b.intent != rebuild || lb.Port != 0 && lb.Port != b.endpointOf(&b.spec.Cluster).Port {
		return false
	}
	return lb.VirtualIP == "" || lb.VirtualIP == want.String()
}
