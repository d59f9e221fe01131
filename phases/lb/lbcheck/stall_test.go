package lbcheck_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/internal/port/host/hosttest"
	"github.com/hactl/hactl/phases/lb/lbcheck"
)

// stalling is the API server of cp-1. It keeps connections open, and answers nothing between two moments.
func (a *authority) stalling(from, to time.Time) func(net.Conn) {
	leaf, key := sign(a.t, &x509.Certificate{
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, DNSNames: []string{"kubernetes", "cp-1"},
		IPAddresses: []net.IP{net.ParseIP("10.0.0.11"), net.ParseIP("10.0.0.100")},
	}, a)
	return func(raw net.Conn) {
		defer raw.Close()
		conn := tls.Server(raw, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{leaf.Raw}, PrivateKey: key}}})
		for requests := bufio.NewReader(conn); ; {
			if _, err := http.ReadRequest(requests); err != nil {
				return
			}
			if time.Now().After(from) {
				time.Sleep(time.Until(to))
			}
			_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
		}
	}
}

func TestCutDuringStall(t *testing.T) {
	for name, c := range map[string]struct {
		stall, cut time.Duration // the stall begins after 2 s
		warns      bool
	}{
		"Cut":          {4 * time.Second, 4 * time.Second, true},
		"Kept":         {4 * time.Second, time.Hour, false},
		"WithoutStall": {0, 4 * time.Second, false},
		"Frozen":       {14 * time.Second, 14 * time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ours, from := newAuthority(t, "kubernetes"), time.Now().Add(2*time.Second)
				n, i := three(t, ours)
				slow, cut := ours.stalling(from, from.Add(c.stall)), time.Now().Add(c.cut)
				n["10.0.0.11:6443"] = slow
				n[lb] = inTurn(func(conn net.Conn) {
					if time.Now().Before(from) {
						defer time.AfterFunc(time.Until(cut), func() { _ = conn.Close() }).Stop()
						slow(conn)
						return
					}
					n["10.0.0.12:6443"](conn)
				}, n["10.0.0.12:6443"], n["10.0.0.13:6443"])
				i.Dial, i.Failover = n.dial, 20*time.Second
				if got := warnsOfCuts(t.Context(), t, i); got != c.warns {
					t.Errorf("warning: %t", got)
				}
			})
		})
	}
}

func TestCutByOwnFile(t *testing.T) {
	for options, want := range map[string]bool{"inter 500ms on-marked-down shutdown-sessions": true, "inter 500ms": false} {
		synctest.Test(t, func(t *testing.T) {
			n, i := three(t, newAuthority(t, "kubernetes"))
			files := hosttest.NewMemory()
			if err := files.WriteFile(t.Context(), "/etc/haproxy/haproxy.cfg", []byte("backend api\n server a 10.0.0.11:6443 check "+options+"\n"), 0o644); err != nil {
				t.Fatal(err)
			}
			i.Dial, i.Files = n.dial, files
			if got := warnsOfCuts(t.Context(), t, i); got != want {
				t.Errorf("%s: warning: %t", options, got)
			}
		})
	}
}

func warnsOfCuts(ctx context.Context, t *testing.T, i *lbcheck.Inspection) bool {
	t.Helper()
	report, err := lbcheck.Inspect(ctx, *i)
	if err != nil {
		t.Fatal(err)
	}
	return slices.Contains(answersOf(report.Warnings), lbcheck.CutsSlow)
}
