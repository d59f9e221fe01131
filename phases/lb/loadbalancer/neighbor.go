package loadbalancer

import (
	"bytes"
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/net/ipv6"
)

// Neighbor discovery messages have eight bytes before their target address (RFC 4861, sections 4.3 and 4.4).
const (
	neighborHeader = 8
	neighborHops   = 255
	neighborLimit  = time.Second
)

// neighborAnswers asks the network of an interface who else has an IPv6 address of this host. It returns
// false if nobody answers within a second, or if it cannot ask.
func neighborAnswers(device string, address netip.Addr) bool {
	link, err := net.InterfaceByName(device)
	if err != nil || !hasAddress(link, address) {
		return false
	}
	socket, err := net.ListenPacket("ip6:ipv6-icmp", "::")
	if err != nil {
		return false
	}
	defer socket.Close()
	conn := ipv6.NewPacketConn(socket)
	// Without the loopback, this host does not answer itself.
	err = errors.Join(conn.SetMulticastLoopback(false), conn.SetMulticastHopLimit(neighborHops), conn.SetMulticastInterface(link),
		conn.SetDeadline(time.Now().Add(neighborLimit)))
	if err != nil {
		return false
	}
	target := address.AsSlice()
	solicitation := append(make([]byte, neighborHeader), target...)
	solicitation[0] = byte(ipv6.ICMPTypeNeighborSolicitation) // the kernel adds the checksum
	group := net.ParseIP("ff02::1:ff00:0")
	copy(group[13:], target[13:])
	if _, err := conn.WriteTo(solicitation, nil, &net.IPAddr{IP: group, Zone: device}); err != nil {
		return false
	}
	for message := make([]byte, 1500); ; {
		n, _, _, err := conn.ReadFrom(message)
		if err != nil {
			return false
		}
		// This host's own Keepalived announces the address unasked.
		const solicited = 0x40
		isAnswer := n > neighborHeader && message[0] == byte(ipv6.ICMPTypeNeighborAdvertisement) && message[4]&solicited != 0
		if isAnswer && bytes.HasPrefix(message[neighborHeader:n], target) {
			return true
		}
	}
}

func hasAddress(link *net.Interface, address netip.Addr) bool {
	list, _ := link.Addrs() // without them, nothing is sent
	return slices.ContainsFunc(list, func(a net.Addr) bool {
		own, err := netip.ParsePrefix(a.String())
		return err == nil && own.Addr() == address
	})
}
