package vrrp

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
)

// listenLimit covers a group that advertises every second, as most do.
const listenLimit = 1200 * time.Millisecond

// Newcomer is a host that is about to start Keepalived for a group that uses multicast.
type Newcomer struct {
	Group
	// Device is the group's interface; "" means the one whose network has the virtual address.
	Device string
	// Own is an address of the host. Another machine than the host does not listen for it.
	Own netip.Addr
	// Setting is how the user chooses another ID.
	Setting string
}

// Check returns a conflict if another group advertises the newcomer's ID, and its own group does not exist
// yet. It listens for a little more than a second, and returns nil if it cannot listen.
func (n Newcomer) Check(ctx context.Context) *Conflict {
	next, hangUp := n.overhear(ctx, n.Device, n.Own)
	defer hangUp()
	return n.judge(next)
}

// IsOutranked reports whether a host of the group advertises a higher priority than this one, so that a
// Keepalived here stays a backup. It listens like Check, but only until the group's first advertisement.
func (n Newcomer) IsOutranked(ctx context.Context, priority int) bool {
	next, hangUp := n.overhear(ctx, n.Device, n.Own)
	defer hangUp()
	return n.holdersPriority(next) > priority
}

// holdersPriority returns the priority in the first advertisement that hactl's Keepalived accepts for the group,
// zero if none comes.
func (g Group) holdersPriority(next receiver) int {
	const version = 3
	for {
		packet, _, err := next()
		if err != nil {
			return 0
		}
		addresses, isAdvert := advertised(packet, g)
		if isAdvert && packet[0]>>4 == version && slices.Equal(addresses, []netip.Addr{g.Address}) {
			return int(packet[2])
		}
	}
}

// overhear listens on the group's interface, if this machine has the address own. If it cannot listen,
// the receiver ends at once. The caller hangs up.
func (g Group) overhear(ctx context.Context, device string, own netip.Addr) (_ receiver, hangUp func()) {
	silence := func() ([]byte, net.Addr, error) { return nil, nil, io.EOF }
	link := g.link(device, own)
	if link == nil {
		return silence, func() {}
	}
	next, closeSocket, err := listen(link, g.Address.Is4())
	if err != nil {
		return silence, func() {}
	}
	stop := context.AfterFunc(ctx, closeSocket)
	return next, func() {
		stop()
		closeSocket()
	}
}

// receiver returns the next VRRP packet and its sender, or an error at the end.
type receiver func() (packet []byte, from net.Addr, err error)

func (n Newcomer) judge(next receiver) (found *Conflict) {
	for {
		packet, from, err := next()
		if err != nil {
			return found
		}
		addresses, isAdvert := advertised(packet, n.Group)
		if !isAdvert {
			continue
		}
		if slices.Contains(addresses, n.Address) { // one more member makes nothing worse
			return nil
		}
		found = conflict(n.ID,
			fmt.Sprintf("%s advertises it for %s; the hosts of both groups would fight over their addresses", from, addresses[0]),
			"choose another number from 1 to 255: "+n.Setting)
	}
}

// advertised returns the addresses in an advertisement with a group's ID. Versions 2 and 3 have them at
// the same place (RFC 3768 and RFC 9568, section 5.1).
func advertised(packet []byte, g Group) (addresses []netip.Addr, isAdvert bool) {
	const header, advertisement = 8, 1
	if len(packet) < header || packet[0]&0x0f != advertisement || int(packet[1]) != g.ID {
		return nil, false
	}
	count, size := int(packet[3]), g.Address.BitLen()/8
	if count == 0 || len(packet) < header+count*size {
		return nil, false
	}
	for bytes := range slices.Chunk(packet[header:header+count*size], size) {
		address, _ := netip.AddrFromSlice(bytes)
		addresses = append(addresses, address)
	}
	return addresses, true
}

// link returns the group's interface, nil if this machine lacks it or the address own.
func (g Group) link(device string, own netip.Addr) (found *net.Interface) {
	links, _ := net.Interfaces() // without them, nothing is heard
	hasOwn := false
	for _, link := range links {
		addresses, _ := link.Addrs()
		for _, a := range addresses {
			network, _ := netip.ParsePrefix(a.String())
			hasOwn = hasOwn || network.Addr() == own
			if link.Name == device || device == "" && network.Contains(g.Address) {
				found = &link
			}
		}
	}
	if !hasOwn {
		return nil
	}
	return found
}

// listen receives what an interface gets for VRRP's multicast address, until listenLimit has passed.
func listen(link *net.Interface, is4 bool) (next receiver, hangUp func(), err error) {
	network, join := "ip6:112", join6
	if is4 {
		network, join = "ip4:112", join4
	}
	conn, err := net.ListenIP(network, nil)
	if err != nil {
		return nil, nil, err
	}
	hangUp = func() { _ = conn.Close() } // nothing was written that could be lost
	if err = conn.SetDeadline(time.Now().Add(listenLimit)); err == nil {
		next, err = join(conn, link)
	}
	if err != nil {
		hangUp()
	}
	return next, hangUp, err
}

const largestPacket = 8 + 255*net.IPv6len

func join4(conn net.PacketConn, link *net.Interface) (receiver, error) {
	c := ipv4.NewPacketConn(conn)
	if err := c.SetControlMessage(ipv4.FlagInterface|ipv4.FlagDst, true); err != nil {
		return nil, err
	}
	next := func() ([]byte, net.Addr, error) {
		packet := make([]byte, largestPacket)
		n, control, from, err := c.ReadFrom(packet)
		if control == nil || control.IfIndex != link.Index || !control.Dst.IsMulticast() {
			return nil, from, err
		}
		return packet[:n], from, err
	}
	return next, c.JoinGroup(link, &net.IPAddr{IP: net.ParseIP("224.0.0.18")})
}

func join6(conn net.PacketConn, link *net.Interface) (receiver, error) {
	c := ipv6.NewPacketConn(conn)
	if err := c.SetControlMessage(ipv6.FlagInterface|ipv6.FlagDst, true); err != nil {
		return nil, err
	}
	next := func() ([]byte, net.Addr, error) {
		packet := make([]byte, largestPacket)
		n, control, from, err := c.ReadFrom(packet)
		if control == nil || control.IfIndex != link.Index || !control.Dst.IsMulticast() {
			return nil, from, err
		}
		return packet[:n], from, err
	}
	return next, c.JoinGroup(link, &net.IPAddr{IP: net.ParseIP("ff02::12")})
}
