package check

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

func TestAwaitServiceRules(t *testing.T) {
	const roundTrip = 300 * time.Millisecond
	for written, want := range map[time.Duration]time.Duration{
		0: roundTrip, 1350 * time.Millisecond: 1400*time.Millisecond + roundTrip, time.Hour: 5 * time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			awaitServiceRules(t.Context(), func(ctx context.Context, _, _ string) (net.Conn, error) {
				var answer <-chan time.Time
				if time.Since(began) >= written {
					answer = time.After(roundTrip)
				}
				select {
				case <-ctx.Done():
					return nil, ctx.Err()
				case <-answer:
					conn, _ := net.Pipe()
					return conn, nil
				}
			}, netip.MustParseAddrPort("10.96.0.1:443"))
			if time.Since(began) != want {
				t.Errorf("with rules after %s, it took %s, want %s", written, time.Since(began), want)
			}
		})
	}
}
