package trynetwork

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"github.com/hactl/hactl/internal/addons/vxlanguard"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/firewall"
	"github.com/hactl/hactl/internal/port/network"
)

// vrrpGroup returns the multicast address of VRRP (RFC 9568, section 5.1).
func vrrpGroup(own netip.Addr) netip.Addr {
	if own.Is4() {
		return netip.MustParseAddr("224.0.0.18")
	}
	return netip.MustParseAddr("ff02::12")
}

// rawNetwork names the IP protocol of a kind of datagram for package net.
func rawNetwork(own netip.Addr, what firewall.Opening) string {
	version, protocol := "ip6", "17"
	if own.Is4() {
		version = "ip4"
	}
	if what == firewall.VRRP {
		protocol = "112"
	}
	return version + ":" + protocol
}

// marker identifies the datagrams of a trial. It leaves room for an address in a datagram that the nodes' guard admits.
func (o *Order) marker() []byte {
	sum := sha256.Sum256([]byte(o.Token))
	return sum[:vxlanguard.ProbeSize-headerSize-net.IPv6len]
}

// headerSize is how many zeros a datagram begins with, so that VXLAN and VRRP discard it.
const headerSize = 8

// datagram has the marker and its sender.
func (o *Order) datagram(from netip.Addr) []byte {
	sender := from.As16()
	return slices.Concat(make([]byte, headerSize), o.marker(), sender[:])
}

func listen(ctx context.Context, t *Task) error {
	if err := t.readOrder(ctx); err != nil {
		return err
	}
	for _, port := range t.order.Listen {
		// The kernel completes a connection even if nothing accepts it.
		l, err := net.Listen("tcp", netip.AddrPortFrom(t.order.Address, port).String())
		if err == nil {
			t.sockets = append(t.sockets, l)
		} else if !errors.Is(err, syscall.EADDRINUSE) { // its owner answers; preflight will name it
			return faults.CodePreflight.Fault("cannot listen on this host's address", err, "compare the address in the file with: ip address")
		}
	}
	for _, what := range t.order.Hear {
		if err := t.hear(what); err != nil {
			return fmt.Errorf("listen for %s: %w", what, err)
		}
	}
	return nil
}

// hear uses a raw socket, which gets a copy of what passes the firewall, even for a port that is in use.
func (t *Task) hear(what firewall.Opening) error {
	conn, err := net.ListenIP(rawNetwork(t.order.Address, what), nil)
	if err != nil {
		return err
	}
	t.sockets = append(t.sockets, conn)
	if what == firewall.VRRP && !t.order.Unicast {
		if err := t.joinGroup(conn); err != nil {
			return err
		}
	}
	port, _ := what.Port()
	marker := t.order.marker()
	t.hearing.Go(func() {
		for buffer := make([]byte, 256); ; {
			n, _, err := conn.ReadFromIP(buffer)
			if err != nil {
				return
			}
			_, sender, found := bytes.Cut(buffer[:n], marker)
			peer, isAddress := netip.AddrFromSlice(sender)
			if found && isAddress && (what == firewall.VRRP || binary.BigEndian.Uint16(buffer[2:]) == port) {
				t.record(&t.Report.Heard, Traffic{Peer: peer.Unmap(), What: what})
			}
		}
	})
	return nil
}

func (t *Task) joinGroup(conn *net.IPConn) error {
	route, err := network.Namespace{}.Route(t.order.Address)
	if err != nil {
		return err
	}
	group := &net.IPAddr{IP: vrrpGroup(t.order.Address).AsSlice()}
	if t.order.Address.Is4() {
		return ipv4.NewPacketConn(conn).JoinGroup(&route.Interface, group)
	}
	return ipv6.NewPacketConn(conn).JoinGroup(&route.Interface, group)
}

func (t *Task) record(list *[]Traffic, seen Traffic) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !slices.Contains(*list, seen) {
		*list = append(*list, seen)
	}
}
