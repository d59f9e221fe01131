// Package vxlanguard knows the rules with which hactl's flannel keeps strangers out of its tunnel and away from pods.
// VXLAN has no authentication, the kernel listens on all addresses, and a node forwards whatever it gets for a pod.
// Only flannel's start script writes the rules. This package has their settings, and reads what a host has of them.
package vxlanguard

import "net/netip"

// Chain is a chain in the table mangle.
type Chain string

// The chains.
const (
	// PublicChain drops flannel's port on the host's public addresses.
	PublicChain Chain = "HACTL-VXLAN"
	// NodesChain drops that port for all senders but the other nodes.
	NodesChain Chain = "HACTL-NODES"
	// PodsChain keeps pods from sending to that port under the address of their node.
	PodsChain Chain = "HACTL-PODS"
	// RoutesChain drops what machines outside the cluster route to pods and ClusterIPs.
	RoutesChain Chain = "HACTL-ROUTES"
)

// Chains returns all of them.
func Chains() []Chain { return []Chain{PublicChain, NodesChain, PodsChain, RoutesChain} }

// Port is that of flannel's tunnel, in UDP.
const Port = 8472

// ProbeSize is the longest datagram, in bytes, that NodesChain admits from anyone. No IP packet fits into it.
const ProbeSize = 40

// LinkFile makes udev turn the checksum offload of flannel's devices off. The script writes it on hosts with vmxnet3.
const LinkFile = "/run/systemd/network/90-hactl-flannel.link"

// shared is the range of carrier-grade NAT (RFC 6598), which VPNs use too.
var shared = netip.MustParsePrefix("100.64.0.0/10")

// IsPublic reports whether PublicChain drops packets for an address. The script has the same ranges.
func IsPublic(a netip.Addr) bool {
	return a.IsGlobalUnicast() && !a.IsPrivate() && !shared.Contains(a.Unmap())
}

// Advice is for nodes on which flannel itself uses a public address.
func Advice(nodes string) string {
	return "flannel uses a public address on " + nodes + ", and its tunnel is not encrypted; it admits only the nodes' addresses, " +
		"but those can be forged, so give the nodes a private network if you can"
}

// Family is IPv4 or IPv6.
type Family struct {
	// Device is flannel's, and tool the usual name of iptables.
	Device, tool string
	// option selects the family in ip.
	option string
}

// Families returns both.
func Families() []Family {
	return []Family{{"flannel.1", "iptables", "-4"}, {"flannel-v6.1", "ip6tables", "-6"}}
}

// Has reports whether an address belongs to the family.
func (f Family) Has(a netip.Addr) bool { return a.Is4() == (f.option == "-4") }
