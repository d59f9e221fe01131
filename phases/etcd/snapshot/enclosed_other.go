//go:build !linux

package snapshot

import (
	"context"
	"errors"
	"net"
)

type enclosed struct {
	running context.Context
	stop    func()
	dial    func(ctx context.Context, network, address string) (net.Conn, error)
}

// startEnclosed needs the network namespaces of Linux.
func startEnclosed(context.Context, string, string, []string) (*enclosed, error) {
	return nil, errors.ErrUnsupported
}
