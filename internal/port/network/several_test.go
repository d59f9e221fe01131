package network

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestADeadAddressDoesNotUseUpTheTime(t *testing.T) {
	dead := netip.MustParseAddr("192.0.2.1")
	refusing := netip.MustParseAddr("192.0.2.2")
	working := netip.MustParseAddr("192.0.2.3")
	dial := func(ctx context.Context, address netip.Addr) (net.Conn, error) {
		switch address {
		case dead:
			<-ctx.Done()
			return nil, ctx.Err()
		case refusing:
			return nil, syscall.ECONNREFUSED
		}
		conn, _ := net.Pipe()
		return conn, nil
	}
	for name, c := range map[string]struct {
		addresses []netip.Addr
		want      error
		takes     time.Duration
	}{
		"DeadFirst":     {addresses: []netip.Addr{dead, working}, takes: nextAddress},
		"RefusingFirst": {addresses: []netip.Addr{refusing, working}},
		"NoneWorks":     {addresses: []netip.Addr{refusing, dead}, want: syscall.ECONNREFUSED, takes: time.Second},
		"AllDead":       {addresses: []netip.Addr{dead, dead}, want: context.DeadlineExceeded, takes: time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			began := time.Now()
			_, err := dialFirst(ctx, c.addresses, dial)
			if took := time.Since(began); !errors.Is(err, c.want) || took != c.takes {
				t.Errorf("%s: got %v after %s, want %v after %s", name, err, took, c.want, c.takes)
			}
		})
	}
}
