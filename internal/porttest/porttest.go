// Package porttest is for tests that start a server again at the same address.
package porttest

import (
	"errors"
	"net"
	"net/url"
	"syscall"
	"testing"
	"time"
)

// AwaitFree returns when nothing listens at the addresses of the URLs. A server that has stopped
// may still hold one: if two goroutines close a listener, the second returns before the first has
// released the socket. It asks by connecting, because a listener of its own could linger as well.
func AwaitFree(t testing.TB, urls ...url.URL) {
	t.Helper()
	deadline := time.Now().Add(10 * time.Second)
	for _, u := range urls {
		for !refuses(u.Host) {
			if time.Now().After(deadline) {
				t.Fatalf("%s is still in use", u.Host)
			}
			time.Sleep(5 * time.Millisecond)
		}
	}
}

func refuses(address string) bool {
	conn, err := net.DialTimeout("tcp", address, time.Second)
	if err == nil {
		_ = conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}
