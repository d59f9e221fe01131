//go:build !linux

package network

import (
	"context"
	"errors"
	"net"
	"net/netip"
)

func (n Namespace) enter(do func() error) error {
	if n.path != "" {
		return errors.ErrUnsupported
	}
	return do()
}

func routeMTU(*net.UDPConn, netip.Addr) int { return 0 }

// Neighbor needs Linux.
func (Namespace) Neighbor(context.Context, net.Interface, netip.Addr) (net.HardwareAddr, error) {
	return nil, errors.ErrUnsupported
}

// WatchTunnel needs Linux.
func (Namespace) WatchTunnel(context.Context, uint16, netip.Addr, func(Tunneled)) error {
	return errors.ErrUnsupported
}
