//go:build linux

package main

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"syscall"
)

// address is an IPv4 address on an interface. The pod's image has no programs that could set it.
type address struct {
	link *net.Interface
	ip   netip.Addr
}

func (a address) add() error {
	return a.change(syscall.RTM_NEWADDR, syscall.NLM_F_CREATE|syscall.NLM_F_REPLACE)
}

func (a address) drop() error { return a.change(syscall.RTM_DELADDR, 0) }

// change sends one request of rtnetlink(7), and returns the kernel's answer.
func (a address) change(kind, flags uint16) error {
	request := struct {
		Header    syscall.NlMsghdr
		Address   syscall.IfAddrmsg
		Attribute syscall.RtAttr
		IP        [4]byte
	}{
		syscall.NlMsghdr{Type: kind, Flags: flags | syscall.NLM_F_REQUEST | syscall.NLM_F_ACK},
		syscall.IfAddrmsg{Family: syscall.AF_INET, Prefixlen: 32, Index: uint32(a.link.Index)},
		syscall.RtAttr{Len: syscall.SizeofRtAttr + 4, Type: syscall.IFA_LOCAL},
		a.ip.As4(),
	}
	request.Header.Len = uint32(binary.Size(request))
	data, err := binary.Append(nil, binary.NativeEndian, request)
	if err != nil {
		return err
	}
	socket, err := syscall.Socket(syscall.AF_NETLINK, syscall.SOCK_RAW, syscall.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer syscall.Close(socket)
	if err := syscall.Sendto(socket, data, 0, &syscall.SockaddrNetlink{Family: syscall.AF_NETLINK}); err != nil {
		return err
	}
	answer := make([]byte, 1024)
	if _, err := syscall.Read(socket, answer); err != nil {
		return err
	}
	if code := int32(binary.NativeEndian.Uint32(answer[syscall.NLMSG_HDRLEN:])); code != 0 {
		return syscall.Errno(-code)
	}
	return nil
}

// announce sends an ARP announcement (RFC 5227, 2.3).
func (a address) announce() error {
	socket, err := syscall.Socket(syscall.AF_PACKET, syscall.SOCK_DGRAM, 0)
	if err != nil {
		return err
	}
	defer syscall.Close(socket)
	requestForIPv4OverEthernet := []byte{0, 1, 8, 0, 6, 4, 0, 1}
	packet := slices.Concat(requestForIPv4OverEthernet, a.link.HardwareAddr, a.ip.AsSlice(), make([]byte, 6), a.ip.AsSlice())
	arp := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, syscall.ETH_P_ARP))
	everyone := &syscall.SockaddrLinklayer{Protocol: arp, Ifindex: a.link.Index, Halen: 6}
	copy(everyone.Addr[:], bytes.Repeat([]byte{0xff}, 6))
	return syscall.Sendto(socket, packet, 0, everyone)
}
