//go:build linux

// Package delay holds back the packets of a lab node, without the kernel's netem.
package delay

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hactl/hactl/e2e/nodes"
)

// Constants of the kernel's nfnetlink_queue, see
// include/uapi/linux/netfilter/nfnetlink_queue.h of Linux v6.1.
const (
	queueSubsystem = 3
	messagePacket  = 0
	messageVerdict = 1
	messageConfig  = 2

	attributePacket  = 1 // of a packet: its number comes first
	attributeVerdict = 2
	attributeCommand = 1 // of a configuration
	attributeParams  = 2
	attributeLength  = 3

	commandBind  = 1
	copyMetadata = 1
	accept       = 1
)

// queue is the number of the queue on each node.
const queue = 1

// Target returns the end of a rule of iptables whose packets are held back.
func Target() []string {
	return []string{"-j", "NFQUEUE", "--queue-num", fmt.Sprint(queue), "--queue-bypass"}
}

// Line holds back the packets of one node. The kernel keeps the packets, this
// process their numbers.
type Line struct {
	socket *os.File
	by     time.Duration
	held   chan heldPacket
}

// heldPacket is a packet that the kernel may send when it is due.
type heldPacket struct {
	id  uint32
	due time.Time
}

// Packets holds back each packet that a rule of the node's firewall puts
// into the queue. The caller must close the result. The kernel then drops the
// waiting packets, and lets later ones pass if the rule says so.
func Packets(n *nodes.Node, by time.Duration) (*Line, error) {
	var fd int
	var err error
	inside := n.InNetwork(func() {
		fd, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_NETFILTER)
	})
	if err := errors.Join(inside, err); err != nil {
		return nil, err
	}
	d := &Line{socket: os.NewFile(uintptr(fd), "nfqueue"), by: by, held: make(chan heldPacket, 1<<16)}
	length := binary.BigEndian.AppendUint32(nil, 1<<16)
	params := append(binary.BigEndian.AppendUint32(nil, 0), copyMetadata)
	for _, part := range [][]byte{
		attribute(attributeCommand, []byte{commandBind, 0, 0, unix.AF_INET}),
		attribute(attributeParams, params),
		attribute(attributeLength, length),
	} {
		if _, err := d.socket.Write(message(messageConfig, unix.NLM_F_REQUEST, part)); err != nil {
			return nil, errors.Join(fmt.Errorf("set up the queue: %w", err), d.socket.Close())
		}
	}
	go d.receive()
	go d.release()
	return d, nil
}

// attribute is a netlink attribute, padded.
func attribute(kind uint16, data []byte) []byte {
	size := unix.SizeofNlAttr + len(data)
	b := binary.NativeEndian.AppendUint16(nil, uint16(size))
	b = binary.NativeEndian.AppendUint16(b, kind)
	b = append(b, data...)
	return append(b, make([]byte, (4-size%4)%4)...)
}

// message is a netlink message to the queue.
func message(kind, flags uint16, attributes []byte) []byte {
	b := binary.NativeEndian.AppendUint32(nil, uint32(unix.SizeofNlMsghdr+4+len(attributes)))
	b = binary.NativeEndian.AppendUint16(b, queueSubsystem<<8|kind)
	b = binary.NativeEndian.AppendUint16(b, flags)
	b = append(b, make([]byte, 8)...) // sequence and sender
	b = append(b, unix.AF_UNSPEC, 0)  // nfgenmsg: family, version
	b = append(b, 0, queue)           // and the queue, big endian
	return append(b, attributes...)
}

// receive records each packet until the socket is closed.
func (d *Line) receive() {
	defer close(d.held)
	buffer := make([]byte, 1<<16)
	for {
		n, err := d.socket.Read(buffer)
		switch {
		case errors.Is(err, unix.ENOBUFS):
			continue // some messages were lost
		case err != nil:
			return
		}
		due := time.Now().Add(d.by)
		for _, id := range packetIDs(buffer[:n]) {
			d.held <- heldPacket{id, due}
		}
	}
}

// packetIDs returns the numbers of the packets in messages from the kernel.
func packetIDs(data []byte) (ids []uint32) {
	for len(data) >= unix.SizeofNlMsghdr+4 {
		size := int(binary.NativeEndian.Uint32(data))
		if size < unix.SizeofNlMsghdr+4 || size > len(data) {
			return ids
		}
		if kind := binary.NativeEndian.Uint16(data[4:]); kind == queueSubsystem<<8|messagePacket {
			if id, ok := packetID(data[unix.SizeofNlMsghdr+4 : size]); ok {
				ids = append(ids, id)
			}
		}
		data = data[min((size+3)&^3, len(data)):]
	}
	return ids
}

// packetID returns the number from a packet's attributes.
func packetID(data []byte) (uint32, bool) {
	for len(data) >= unix.SizeofNlAttr {
		size := int(binary.NativeEndian.Uint16(data))
		if size < unix.SizeofNlAttr || size > len(data) {
			return 0, false
		}
		if binary.NativeEndian.Uint16(data[2:]) == attributePacket && size >= unix.SizeofNlAttr+4 {
			return binary.BigEndian.Uint32(data[unix.SizeofNlAttr:]), true
		}
		data = data[min((size+3)&^3, len(data)):]
	}
	return 0, false
}

// release sends each packet when it is due, in order.
func (d *Line) release() {
	for p := range d.held {
		<-time.After(time.Until(p.due))
		verdict := binary.BigEndian.AppendUint32(nil, accept)
		verdict = binary.BigEndian.AppendUint32(verdict, p.id)
		// After close, the error does not matter.
		_, _ = d.socket.Write(message(messageVerdict, unix.NLM_F_REQUEST, attribute(attributeVerdict, verdict)))
	}
}

// Close ends the delay.
func (d *Line) Close() error { return d.socket.Close() }
