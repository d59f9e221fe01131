package config

import (
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
)

// LoadBalancer configures load balancers on the control planes themselves: each
// of them runs HAProxy and Keepalived, and the control-plane endpoint is a virtual
// address that one of them holds. It is stored in the cluster as ConfigMap
// kube-system/hactl-config.
type LoadBalancer struct {
	// VirtualIP is the address of the control-plane endpoint. Bits is the length
	// of its network's prefix; zero means the prefix of the node's network that
	// contains the address.
	VirtualIP netip.Addr
	Bits      int
	// Interface is the network interface for the address; "" means the one whose
	// network contains it. Nodes can have different interfaces.
	Interface string
	// RouterID is the number of the control planes' VRRP group, 1 to 255. Another
	// group in the network must not use it. Zero means the one that the cluster has,
	// or for a new group one that is derived from VirtualIP.
	RouterID int
	// Unicast sends VRRP messages to the other control planes only, for networks
	// without multicast.
	Unicast bool
	// Check is how HAProxy decides which API servers get connections: "readyz", or
	// "tcp" for a cluster that rejects requests without credentials.
	Check string
}

// DefaultRouterID is the router ID in Keepalived's examples, and that of a
// stored configuration without one.
const DefaultRouterID = 51

// checks are the valid values of Check.
var checks = []string{"readyz", "tcp"}

// InterfaceName matches what the kernel accepts as the name of an interface,
// except for characters with a meaning in keepalived.conf.
var InterfaceName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._:@-]{0,14}$`)

// Default sets the fields that are not set.
func (b *LoadBalancer) Default() {
	set(&b.RouterID, DefaultRouterID)
	set(&b.Check, checks[0])
}

// Validate returns the problems of the load balancer alone. Init.Validate checks
// that it fits the cluster.
func (b *LoadBalancer) Validate() []Problem {
	v := &validator{}
	v.balancer(b)
	return v.problems
}

// Address returns the form that users write: "10.0.0.100/24", or only the address
// if the prefix is not known.
func (b *LoadBalancer) Address() string {
	switch {
	case !b.VirtualIP.IsValid():
		return ""
	case b.Bits == 0:
		return b.VirtualIP.String()
	}
	return netip.PrefixFrom(b.VirtualIP, b.Bits).String()
}

// ParseVirtualIP parses the form that Address returns.
func ParseVirtualIP(s string) (netip.Addr, int, error) {
	if a, err := netip.ParseAddr(s); err == nil && a.Zone() == "" {
		return a.Unmap(), 0, nil
	}
	p, err := netip.ParsePrefix(s)
	if err != nil || p.Bits() == 0 || p.Addr().Is4In6() {
		return netip.Addr{}, 0, fmt.Errorf("%q is not an address, such as 10.0.0.100/24 or 10.0.0.100", s)
	}
	return p.Addr(), p.Bits(), nil
}

// Differences lists the settings of a node that differ from the cluster's, one
// line each. Settings that are not set, and the interface, are not compared.
func (b *LoadBalancer) Differences(cluster *LoadBalancer) []string {
	var list []string
	differ := func(field, own, theirs string) {
		if own != "" && own != theirs {
			list = append(list, fmt.Sprintf("loadBalancer.%s: this node has %s, the cluster has %s", field, own, theirs))
		}
	}
	if b.Bits == 0 || cluster.Bits == 0 {
		differ("virtualIP", (&LoadBalancer{VirtualIP: b.VirtualIP}).Address(), (&LoadBalancer{VirtualIP: cluster.VirtualIP}).Address())
	} else {
		differ("virtualIP", b.Address(), cluster.Address())
	}
	if b.RouterID != 0 {
		differ("routerID", strconv.Itoa(b.RouterID), strconv.Itoa(cluster.RouterID))
	}
	differ("check", b.Check, cluster.Check)
	if b.Unicast && !cluster.Unicast {
		differ("unicast", "true", "false")
	}
	return list
}

// balancing checks that the load balancer can serve the control-plane endpoint.
func (v *validator) balancing(c *Init) {
	b := c.Cluster.LoadBalancer
	if b == nil {
		return
	}
	v.balancer(b)
	v.otherPorts(c)
	a, endpoint := b.VirtualIP, c.Cluster.ControlPlaneEndpoint
	if !a.IsValid() {
		v.add("loadBalancer.virtualIP", "use an address that no machine has, such as 10.0.0.100/24", "is not set")
		return
	}
	v.virtualAddressOutsideRanges(c, a)
	at := HostPort{Host: a.String(), Port: BalancerPort}
	if c.Local.Port == at.Port {
		at.Port = DefaultBindPort
	}
	if local := c.Local.Address; local == a {
		v.add("loadBalancer.virtualIP", "use an address that no machine has", "%s is this node's own address, which cannot move to another node", a)
	} else if local.IsValid() && !local.IsUnspecified() && local.Is4() != a.Is4() {
		v.add("loadBalancer.virtualIP", "use an address of the same IP family as "+local.String(), "%s is not of the IP family of the API servers' addresses", a)
	}
	named, err := netip.ParseAddr(endpoint.Host)
	switch {
	case endpoint.IsZero():
		v.add("controlPlaneEndpoint", "write controlPlaneEndpoint: "+at.String(), "is not set, so clients would not use the virtual address %s", a)
		return
	case err == nil && named != a:
		v.add("controlPlaneEndpoint", fmt.Sprintf("write %s, or the other address as loadBalancer.virtualIP", at), "%s is not the virtual address %s", endpoint.Host, a)
	}
	if err != nil {
		at.Host = endpoint.Host
	}
	if endpoint.Port == 0 || endpoint.Port == c.Local.Port {
		v.add("controlPlaneEndpoint", "write controlPlaneEndpoint: "+at.String(),
			"has the port of the API server (%d), where HAProxy cannot listen on the same machine", c.Local.Port)
	}
}

// balancer checks the load balancer alone.
func (v *validator) balancer(b *LoadBalancer) {
	if a := b.VirtualIP; a.IsValid() && (a.IsUnspecified() || a.IsLoopback() || a.IsMulticast() || a.IsLinkLocalUnicast()) {
		v.add("loadBalancer.virtualIP", "use an address of the nodes' network that no machine has", "%s cannot be reached by all nodes", a)
	}
	if a := b.VirtualIP; a.IsValid() && b.Bits != 0 && reserved(netip.PrefixFrom(a, b.Bits)) {
		v.add("loadBalancer.virtualIP", "use an address of the nodes' network that no machine has", "%s is the address of the network itself or its broadcast address", b.Address())
	}
	if b.Interface != "" && !InterfaceName.MatchString(b.Interface) {
		v.add("loadBalancer.interface", "list the names: ip -brief address", "%q is not the name of a network interface", b.Interface)
	}
	if b.RouterID < 0 || b.RouterID > 255 {
		v.add("loadBalancer.routerID", "", "%d is not 1 to 255", b.RouterID)
	}
	if b.Check != "" {
		oneOf(v, "loadBalancer.check", b.Check, checks)
	}
}

// reserved reports whether the address of p is not one of a host: it is the first
// of its network (in IPv6, that of all routers) or, in IPv4, its broadcast address.
// Networks of one or two addresses have none.
func reserved(p netip.Prefix) bool {
	size := p.Addr().BitLen()
	if !p.IsValid() || p.Bits() > size-2 {
		return false
	}
	return p.Addr() == p.Masked().Addr() || p.Addr().Is4() && !p.Contains(p.Addr().Next())
}
