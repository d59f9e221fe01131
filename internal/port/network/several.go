package network

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"time"
)

// nextAddress is how long a connection may take before the next address is tried beside it (RFC 8305, section 5).
const nextAddress = 250 * time.Millisecond

// dialFirst returns the first connection to any of the addresses, or the first error. Unlike a net.Dialer, it
// does not spend its time on one that is dead.
func dialFirst(ctx context.Context, addresses []netip.Addr, dial func(context.Context, netip.Addr) (net.Conn, error)) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conns := make(chan net.Conn)
	errs := make(chan error, len(addresses))
	try := func(address netip.Addr) {
		conn, err := dial(ctx, address)
		if err != nil {
			errs <- err
			return
		}
		select {
		case conns <- conn:
		case <-ctx.Done():
			_ = conn.Close() // nothing was sent
			errs <- ctx.Err()
		}
	}
	var first error
	for begun, failed := 0, 0; failed < len(addresses); {
		var next <-chan time.Time
		if begun < len(addresses) {
			go try(addresses[begun])
			begun++
			next = time.After(nextAddress)
		}
		select {
		case conn := <-conns:
			return conn, nil
		case err := <-errs:
			first = cmp.Or(first, err)
			failed++
		case <-next:
		}
	}
	return nil, first
}
