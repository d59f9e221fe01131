// Package porttest is for tests that need a server's address before the server starts.
package porttest

import (
	"errors"
	"net"
	"net/netip"
	"net/url"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

var portsGiven atomic.Uint32

// Unused returns a loopback address and port that no other test uses. Asking the kernel for a free
// port is not enough, because the kernel may give the port to another socket as soon as it is closed.
// So the address comes from the ID of the process, and the port is below those that the kernel assigns.
func Unused() string {
	pid := os.Getpid() // at most 22 bits
	address := netip.AddrFrom4([4]byte{127, byte(1 + pid>>16), byte(pid >> 8), byte(pid)})
	return netip.AddrPortFrom(address, uint16(20000+portsGiven.Add(1))).String()
}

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
