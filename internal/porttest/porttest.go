// Package porttest is for tests that start a server again at the same address.
package porttest

import (
	"net"
	"net/url"
	"testing"
	"time"
)

// AwaitFree returns when the addresses of the URLs can be listened on. A server that has stopped
// may still hold one: if two goroutines close a listener, the second returns before the first has
// released the socket.
func AwaitFree(t testing.TB, urls ...url.URL) {
	t.Helper()
	deadline := time.Now().Add(10 * time.Second)
	for _, u := range urls {
		l, err := net.Listen("tcp", u.Host)
		for err != nil && time.Now().Before(deadline) {
			time.Sleep(5 * time.Millisecond)
			l, err = net.Listen("tcp", u.Host)
		}
		if err == nil {
			err = l.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
