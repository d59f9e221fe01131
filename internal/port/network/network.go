// Package network is the port to the network as the machine, or one of its pods, sees it. It
// sends test packets, and changes no setting. Most of its methods need root.
package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
)

// ErrRejected means that a packet filter has answered in the place of the host.
var ErrRejected = errors.New("a packet filter rejects the connection")

// ErrNoAnswer means that nothing came back before the end of the context.
var ErrNoAnswer = errors.New("no answer")

// Namespace is a network namespace. The zero value is that of this process.
type Namespace struct{ path string }

// OfProcess returns the network namespace of a process, such as that of a container.
func OfProcess(pid int) Namespace { return Namespace{"/proc/" + strconv.Itoa(pid) + "/ns/net"} }

// Dial opens a connection from the namespace. Only that of this process resolves names.
func (n Namespace) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || n.path != "" {
		return n.dial(ctx, network, address)
	}
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	if len(addresses) < 2 {
		return n.dial(ctx, network, address)
	}
	return dialFirst(ctx, addresses, func(ctx context.Context, a netip.Addr) (net.Conn, error) {
		return n.dial(ctx, network, net.JoinHostPort(a.Unmap().String(), port))
	})
}

func (n Namespace) dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	err = n.enter(func() (err error) {
		// With a fallback, another thread would create the socket.
		conn, err = (&net.Dialer{FallbackDelay: -1}).DialContext(ctx, network, address)
		return err
	})
	return conn, err
}

// Route is the way by which packets leave for an address.
type Route struct {
	Source netip.Addr
	// Interface is the one that has Source.
	Interface net.Interface
	// MTU is that of the route, which may be lower than that of Interface; zero if it is not known.
	MTU int
}

// PacketSize returns the size of the largest packet that takes the route in one piece.
func (r Route) PacketSize() int { return cmp.Or(r.MTU, r.Interface.MTU) }

// Route asks the kernel, and sends nothing.
func (n Namespace) Route(to netip.Addr) (r Route, err error) {
	err = n.enter(func() error {
		conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, discardPort)))
		if err != nil {
			return err
		}
		defer conn.Close()
		local, err := netip.ParseAddrPort(conn.LocalAddr().String())
		if err != nil {
			return err
		}
		r.Source = local.Addr().Unmap()
		r.MTU = routeMTU(conn, to)
		r.Interface, err = interfaceWith(r.Source)
		return err
	})
	return r, err
}

// discardPort is one on which nothing listens (RFC 863).
const discardPort = 9

func interfaceWith(address netip.Addr) (net.Interface, error) {
	list, err := net.Interfaces()
	if err != nil {
		return net.Interface{}, fmt.Errorf("list the interfaces: %w", err)
	}
	for _, i := range list {
		addresses, _ := i.Addrs() // it may be gone by now
		for _, a := range addresses {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().Unmap() == address.WithZone("") {
				return i, nil
			}
		}
	}
	return net.Interface{}, fmt.Errorf("no interface has the address %s", address)
}

// family appends the IP version of an address to the name of a network: "ip4", "udp6".
func family(network string, a netip.Addr) string {
	if a.Is4() {
		return network + "4"
	}
	return network + "6"
}

// Tunneled is a packet that has arrived inside a VXLAN packet.
type Tunneled struct {
	// From is its own source address, and Sender the source address of the VXLAN packet.
	From, Sender netip.Addr
}
