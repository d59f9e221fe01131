package app

import (
	"cmp"
	"context"
	"net"
	"net/netip"

	utilnet "k8s.io/apimachinery/pkg/util/net"

	"github.com/hactl/hactl/config"
)

// NodeFacts is Facts for a node that is to advertise the given address. As in kubeadm, none,
// 0.0.0.0 and :: stand for the machine's own address, and :: prefers IPv6.
func (m *Machine) NodeFacts(ctx context.Context, given netip.Addr, socket bool) (config.Facts, error) {
	f, err := m.Facts(ctx, !given.IsValid() || given.IsUnspecified(), socket)
	if err == nil && given == netip.IPv6Unspecified() && m.AddressIPv6 != nil {
		f.Address = cmp.Or(m.AddressIPv6(), f.Address)
	}
	return f, err
}

// defaultIPv6 is the address of the interface with the default IPv6 route, zero if
// there is none.
func defaultIPv6() netip.Addr {
	ip, err := utilnet.ResolveBindAddress(net.IPv6unspecified)
	if err != nil || ip.To4() != nil {
		return netip.Addr{}
	}
	address, _ := netip.AddrFromSlice(ip)
	return address
}
