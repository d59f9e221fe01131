package network

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// enter calls do on a thread in the namespace. Sockets stay in the namespace of their creation.
func (n Namespace) enter(do func() error) error {
	if n.path == "" {
		return do()
	}
	file, err := os.Open(n.path)
	if err != nil {
		return err
	}
	defer file.Close()
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so that the thread ends with this goroutine
		if err := unix.Setns(int(file.Fd()), unix.CLONE_NEWNET); err != nil {
			done <- fmt.Errorf("enter the network namespace %s: %w", n.path, err)
			return
		}
		done <- do()
	}()
	return <-done
}

// routeMTU returns the MTU of a connected socket's route, or zero (ip(7), ipv6(7)).
func routeMTU(conn *net.UDPConn, to netip.Addr) (mtu int) {
	level, option := unix.IPPROTO_IPV6, unix.IPV6_MTU
	if to.Unmap().Is4() {
		level, option = unix.IPPROTO_IP, unix.IP_MTU
	}
	socket, err := conn.SyscallConn()
	if err != nil {
		return 0
	}
	_ = socket.Control(func(fd uintptr) { mtu, err = unix.GetsockoptInt(int(fd), level, option) }) // a closed one leaves zero
	if err != nil {
		return 0
	}
	return mtu
}

// Neighbor returns the hardware address of another machine that has an IPv4 address on the link
// of an interface, or ErrNoAnswer. No IP firewall keeps that machine from answering. The request
// is a probe, which changes no machine's cache (RFC 5227, section 2.1.1).
func (n Namespace) Neighbor(ctx context.Context, link net.Interface, address netip.Addr) (net.HardwareAddr, error) {
	const macSize, messageSize = 6, 28
	if !address.Is4() || len(link.HardwareAddr) != macSize {
		return nil, errors.ErrUnsupported
	}
	arp := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP))
	fd := -1
	err := n.enter(func() (err error) {
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, int(arp))
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open a socket for ARP: %w", err)
	}
	socket := os.NewFile(uintptr(fd), "arp")
	defer socket.Close()
	// Ethernet, IPv4, their sizes, "request" (RFC 826).
	request := slices.Concat([]byte{0, 1, 8, 0, macSize, 4, 0, 1}, link.HardwareAddr, make([]byte, 4+macSize), address.AsSlice())
	everyone := &unix.SockaddrLinklayer{Protocol: arp, Ifindex: link.Index, Halen: macSize, Addr: [8]byte{255, 255, 255, 255, 255, 255}}
	if err := errors.Join(unix.Bind(fd, everyone), unix.Sendto(fd, request, 0, everyone)); err != nil {
		return nil, fmt.Errorf("send an ARP request on %s: %w", link.Name, err)
	}
	defer context.AfterFunc(ctx, func() { _ = socket.SetReadDeadline(time.Unix(1, 0)) })()
	for message := make([]byte, messageSize); ; {
		switch size, err := socket.Read(message); {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return nil, ErrNoAnswer
		case err != nil:
			return nil, err
		case size == messageSize && bytes.Equal(message[14:18], address.AsSlice()) && !bytes.Equal(message[8:14], link.HardwareAddr):
			return message[8:14], nil
		}
	}
}
