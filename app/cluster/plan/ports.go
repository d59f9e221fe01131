package plan

import (
	"slices"

	"github.com/hactl/hactl/app/cluster/plan/view"
	"github.com/hactl/hactl/app/cluster/spec"
	"github.com/hactl/hactl/config"
)

// OtherPortsOf returns the ports that a host's load balancer serves now, besides the file's.
func OtherPortsOf(s *spec.Spec, served []uint16) config.PortList {
	return config.PortList("").With(served...).Without(balancedEndpoint(s).Port)
}

// otherPorts returns the ports that the load balancer on a host must serve besides the file's. For an apply, the
// cluster's configuration decides. A repair or a recovery may lack that, and takes no port away.
func (b *builder) otherPorts(h spec.Host) config.PortList {
	var ports config.PortList
	if c := b.State.Cluster; c != nil && c.Config != nil {
		ports = b.portsKeptFrom(c.Config)
	}
	if b.Intent == view.Converge {
		if b.options.ForgetOld { // checkForgottenPorts fails the plan if it is too early
			return ""
		}
		return ports
	}
	served := b.servedPorts()
	if f := b.Facts(h); f != nil && f.LoadBalancer.Enabled {
		served = append(served, f.LoadBalancer.Ports()...)
	}
	return OtherPortsOf(b.Spec, append(served, ports.Ports()...))
}

// portsKeptFrom returns the ports of a configuration that its clients may still use once the cluster has the file's endpoint.
func (b *builder) portsKeptFrom(c *config.Cluster) config.PortList {
	if len((Balancing{Spec: b.Spec}).Hosts()) == 0 {
		return ""
	}
	return b.Spec.Cluster.PortsKeptFrom(c, b.apiPort()).Without(balancedEndpoint(b.Spec).Port)
}

func (b *builder) apiPort() uint16 {
	return b.Spec.APIServer(b.Spec.Present(spec.ControlPlane)[0]).Port
}

// servedPorts returns the ports that the file's load balancers have now. A load balancer host speaks only for
// itself, so its ports count if all such hosts have them.
func (b *builder) servedPorts() (ports []uint16) {
	isFirst := true
	for _, h := range (Balancing{Spec: b.Spec}).Hosts() {
		f := b.Facts(h)
		if f == nil || !f.LoadBalancer.Enabled || f.LoadBalancer.Port == 0 {
			continue
		}
		if h.Role == spec.ControlPlane || isFirst {
			ports = append(ports, f.LoadBalancer.Ports()...)
		} else {
			ports = where(ports, f.LoadBalancer.Serves)
		}
		isFirst = false
	}
	return ports
}

// mayLackPorts reports whether a host's firewall may lack a port that its load balancer is about to get. The hosts
// are asked only about the ports of the file, and about the ports that they serve.
func (b *builder) mayLackPorts(h spec.Host) bool {
	f := b.Facts(h)
	if !b.Spec.OpenFirewall || f.Firewall == "" || !b.Balances(h) {
		return false
	}
	return slices.ContainsFunc(b.otherPorts(h).Ports(), func(port uint16) bool { return !f.LoadBalancer.Serves(port) })
}

// restoredPorts returns the ports that a restored cluster must serve, or "" to leave that to the snapshot. That may
// be from before a change of the port, or from before the previous one was given up.
func (r *recoverer) restoredPorts() config.PortList {
	served := r.servedPorts()
	hostsHaveOthers := OtherPortsOf(r.Spec, served) != ""
	snapshotHasOthers := r.from.settings != nil && r.portsKeptFrom(r.from.settings) != ""
	if !hostsHaveOthers && !snapshotHasOthers {
		return ""
	}
	return config.PortList("").With(served...)
}

// previousPorts keeps the ports that the endpoint has had, unless the user gives them up: clients that hactl
// cannot see may still use one.
func (a *applier) previousPorts(merged *config.Cluster) config.PortList {
	old := merged.PreviousPorts.Without(a.EndpointOf(merged).Port)
	switch {
	case old == "":
	case a.options.ForgetOld:
		return ""
	case len((Balancing{Spec: a.Spec}).Hosts()) > 0:
		a.note("the load balancers also serve the previous port %s; when no client uses that any more: --forget-old", old)
	}
	return merged.PreviousPorts
}
