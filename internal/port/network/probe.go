package network

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
)

const (
	// largestPacket is the limit of IP itself. The loopback's MTU is larger.
	largestPacket = 65535
	icmpHeader    = 8
	nonceSize     = 16
)

// Ping sends one echo request and waits for its reply, which is just as large. Size is that of
// the whole IP packet; zero means a small one.
func (n Namespace) Ping(ctx context.Context, to netip.Addr, size int) error {
	protocol, header := "1", ipv4.HeaderLen
	request, reply := icmp.Type(ipv4.ICMPTypeEcho), byte(ipv4.ICMPTypeEchoReply)
	if to.Is6() {
		protocol, header = "58", ipv6.HeaderLen
		request, reply = ipv6.ICMPTypeEchoRequest, byte(ipv6.ICMPTypeEchoReply)
	}
	data := make([]byte, max(min(size, largestPacket)-header-icmpHeader, nonceSize))
	rand.Read(data)
	echo := &icmp.Echo{ID: int(binary.BigEndian.Uint16(data)), Data: data}
	packet, err := (&icmp.Message{Type: request, Body: echo}).Marshal(nil)
	if err != nil {
		return err
	}
	conn, err := n.raw(to, protocol)
	if err != nil {
		return err
	}
	defer conn.Close()
	if _, err := conn.Write(packet); err != nil {
		return err
	}
	return receive(ctx, conn, len(packet), func(p []byte) bool {
		return len(p) > icmpHeader && p[0] == reply && bytes.Equal(p[icmpHeader:], data)
	})
}

// Knock returns nil if the host itself answers a TCP connection to a port that needs no
// listener. A refusal counts only as a reset from that host: the kernel reports the same error
// for the ICMP message with which packet filters reject.
func (n Namespace) Knock(ctx context.Context, to netip.Addr) error {
	return n.KnockAt(ctx, netip.AddrPortFrom(to, discardPort))
}

// KnockAt is Knock at another port.
func (n Namespace) KnockAt(ctx context.Context, to netip.AddrPort) error {
	segments, err := n.raw(to.Addr(), "6")
	if err != nil {
		return err
	}
	defer segments.Close()
	conn, err := n.Dial(ctx, "tcp", to.String())
	switch {
	case err == nil:
		return conn.Close()
	case ctx.Err() != nil, errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return ErrNoAnswer
	case !errors.Is(err, syscall.ECONNREFUSED):
		return err
	}
	// Raw sockets get a segment before TCP does, so it is waiting already.
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	const flags, reset = 13, 0x04 // RFC 9293, section 3.1
	if receive(ctx, segments, 0, func(p []byte) bool {
		return len(p) > flags && binary.BigEndian.Uint16(p) == to.Port() && p[flags]&reset != 0
	}) != nil {
		return ErrRejected
	}
	return nil
}

// raw opens a socket for the packets of an IP protocol to and from one host.
func (n Namespace) raw(peer netip.Addr, protocol string) (conn *net.IPConn, err error) {
	err = n.enter(func() (err error) {
		conn, err = net.DialIP(family("ip", peer)+":"+protocol, nil, &net.IPAddr{IP: peer.AsSlice()})
		return err
	})
	return conn, err
}

// receive reads payloads of up to size bytes until one is wanted.
func receive(ctx context.Context, conn *net.IPConn, size int, wanted func([]byte) bool) error {
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) })()
	const headers = 128
	buffer := make([]byte, size+headers)
	for {
		n, _, err := conn.ReadFromIP(buffer) // unlike Read, it removes the IPv4 header
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return ErrNoAnswer
		case err != nil:
			return err
		case wanted(buffer[:n]):
			return nil
		}
	}
}
