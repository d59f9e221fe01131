package network

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// tunnelLayout has the offsets in a VXLAN packet of one IP family, whose IP headers have no options (RFC 7348, section 5).
type tunnelLayout struct {
	etherType                   uint16
	protocol, source, udpHeader uint32
	addressSize                 uint32
}

func layoutOf(a netip.Addr) tunnelLayout {
	if a.Is4() {
		return tunnelLayout{etherType: unix.ETH_P_IP, protocol: 9, source: 12, udpHeader: 20, addressSize: 4}
	}
	return tunnelLayout{etherType: unix.ETH_P_IPV6, protocol: 6, source: 8, udpHeader: 40, addressSize: 16}
}

// inner returns the offset of the tunneled IP header.
func (l tunnelLayout) inner() uint32 {
	const udp, vxlan, ethernet = 8, 8, 14
	return l.udpHeader + udp + vxlan + ethernet
}

// size returns the length up to the end of the tunneled packet's destination address.
func (l tunnelLayout) size() uint32 { return l.inner() + l.source + 2*l.addressSize }

// filter returns a program that passes only the headers of packets for one address, so that no payload is copied.
func (l tunnelLayout) filter(port uint16, to netip.Addr) (program []unix.SockFilter) {
	require := func(width uint16, offset, value uint32) {
		program = append(program,
			unix.SockFilter{Code: unix.BPF_LD | unix.BPF_ABS | width, K: offset},
			unix.SockFilter{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: value, Jt: 1},
			unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K})
	}
	require(unix.BPF_B, l.protocol, unix.IPPROTO_UDP)
	require(unix.BPF_H, l.udpHeader+2, uint32(port))
	for i := uint32(0); i < l.addressSize; i += 4 {
		require(unix.BPF_W, l.size()-l.addressSize+i, binary.BigEndian.Uint32(to.AsSlice()[i:]))
	}
	return append(program, unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: l.size()})
}

func (l tunnelLayout) sourceOf(header []byte) netip.Addr {
	address, _ := netip.AddrFromSlice(header[l.source:][:l.addressSize]) // it has a valid size
	return address
}

// WatchTunnel calls saw for each packet for an address that arrives in VXLAN of the same IP family, even if a packet
// filter then drops it. It blocks until the context ends, and then returns nil.
func (n Namespace) WatchTunnel(ctx context.Context, port uint16, to netip.Addr, saw func(Tunneled)) error {
	fd := -1
	err := n.enter(func() (err error) {
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0) // it gets nothing before Bind
		return err
	})
	if err != nil {
		return fmt.Errorf("open a packet socket: %w", err)
	}
	socket := os.NewFile(uintptr(fd), "tunnel")
	defer socket.Close()
	layout := layoutOf(to)
	filter := layout.filter(port, to)
	err = unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]})
	if err == nil {
		protocol := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, layout.etherType))
		err = unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: protocol})
	}
	if err != nil {
		return fmt.Errorf("watch %d/udp: %w", port, err)
	}
	defer context.AfterFunc(ctx, func() { _ = socket.SetReadDeadline(time.Unix(1, 0)) })()
	for packet := make([]byte, layout.size()); ; {
		switch _, err := socket.Read(packet); {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return nil
		case err != nil:
			return fmt.Errorf("watch %d/udp: %w", port, err)
		}
		saw(Tunneled{From: layout.sourceOf(packet[layout.inner():]), Sender: layout.sourceOf(packet)})
	}
}
