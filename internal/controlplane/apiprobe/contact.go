// Package apiprobe makes single connections to API servers, directly or through a
// load balancer, and reports the stage in which one fails.
package apiprobe

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/hactl/hactl/internal/port/wait"
)

// AnswerLimit is the timeout of the handshake and the answer. It suffices for a balancer that
// takes two seconds to detect a dead control plane and chooses another one.
const AnswerLimit = wait.Prompt

// Dial makes a connection, as net.Dialer does.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// Contact is the result of one connection.
type Contact struct {
	// Leaf is the certificate of the server, CAs are those sent with it.
	Leaf *x509.Certificate
	CAs  []*x509.Certificate
	// Status is the HTTP status of /readyz, 0 without an answer.
	Status int
	// Date is the server's clock in whole seconds, zero if it is unknown.
	Date time.Time
}

// Ready reports whether an API server answered that accepts requests. One that
// requires credentials for /readyz counts as ready.
func (c *Contact) Ready() bool {
	switch c.Status {
	case http.StatusOK, http.StatusUnauthorized, http.StatusForbidden:
		return true
	}
	return false
}

// Stage is a stage of a connection.
type Stage string

// The stages.
const (
	Dialling    Stage = "dial"
	Handshaking Stage = "handshake"
	Asking      Stage = "ask"
)

// Error reports the stage in which a connection failed.
type Error struct {
	Stage Stage
	Err   error
}

func (e *Error) Error() string { return fmt.Sprintf("%s: %s", e.Stage, e.Err) }

func (e *Error) Unwrap() error { return e.Err }

// Reach makes a new connection and gets /readyz. It verifies nothing and sends no
// secrets: the caller must check the certificate. After an error in the last
// stage, it also returns the Contact with the certificate.
func Reach(ctx context.Context, dial Dial, address, name string) (c *Contact, err error) {
	settings := &tls.Config{}
	if _, err := netip.ParseAddr(name); err != nil {
		settings.ServerName = name
	}
	_, err = shake(ctx, dial, address, settings, func(ctx context.Context, conn *tls.Conn) error {
		shown := conn.ConnectionState().PeerCertificates
		c = &Contact{Leaf: shown[0], CAs: shown[1:]}
		var err error
		if c.Status, c.Date, err = readyz(conn, address); err != nil {
			return &Error{Asking, ended(ctx, err)}
		}
		return nil
	})
	return c, err
}

// Shown returns the certificates that a TLS server presents, its own first. It
// verifies nothing, and sends only the client certificate, if client is not nil, to
// a server that asks for one.
func Shown(ctx context.Context, dial Dial, address string, client *tls.Certificate) ([]*x509.Certificate, error) {
	settings := &tls.Config{}
	if client != nil {
		settings.Certificates = []tls.Certificate{*client}
	}
	shown, err := shake(ctx, dial, address, settings, func(_ context.Context, conn *tls.Conn) error { return conn.Close() })
	if len(shown) > 0 {
		return shown, nil // a server that refuses the client has shown them before
	}
	return nil, err
}

// Loopback returns the certificate with which an API server talks to itself. It makes that when it starts, and keeps
// it only in memory (k8s.io/apiserver v0.37, pkg/server/options/serving_with_loopback.go).
func Loopback(ctx context.Context, dial Dial, address string) (*x509.Certificate, error) {
	const name = "apiserver-loopback-client"
	shown, err := shake(ctx, dial, address, &tls.Config{ServerName: name}, func(_ context.Context, conn *tls.Conn) error { return conn.Close() })
	switch {
	case len(shown) == 0:
		return nil, err
	case shown[0].VerifyHostname(name) != nil:
		return nil, errors.New("the server has no loopback certificate")
	}
	return shown[0], nil
}

// shake connects, makes a TLS handshake and calls then. It returns the certificates
// that the server presented, also after an error.
func shake(ctx context.Context, dial Dial, address string, settings *tls.Config, then func(context.Context, *tls.Conn) error) (shown []*x509.Certificate, err error) {
	dialled, cancel := context.WithTimeout(ctx, wait.Connect)
	defer cancel()
	raw, err := dial(dialled, "tcp", address)
	if err != nil {
		return nil, &Error{Dialling, err}
	}
	defer raw.Close()
	ctx, cancel = context.WithTimeout(ctx, AnswerLimit)
	defer cancel()
	// The end of ctx ends reads and writes too.
	defer context.AfterFunc(ctx, func() { _ = raw.SetDeadline(time.Unix(1, 0)) })()
	settings.InsecureSkipVerify, settings.MinVersion = true, tls.VersionTLS12
	settings.VerifyConnection = func(s tls.ConnectionState) error {
		shown = s.PeerCertificates
		return nil
	}
	conn := tls.Client(raw, settings)
	if err := conn.HandshakeContext(ctx); err != nil {
		return shown, &Error{Handshaking, ended(ctx, err)}
	}
	return shown, then(ctx, conn)
}

// ended returns the cause of the end of ctx if it has ended, or else err.
func ended(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// readyz gets /readyz over a connection that is not reused.
func readyz(conn net.Conn, address string) (status int, date time.Time, err error) {
	req, err := http.NewRequest(http.MethodGet, "https://"+address+"/readyz", nil)
	if err != nil {
		return 0, date, err
	}
	req.Close = true
	req.Header.Set("User-Agent", "hactl")
	if err := req.Write(conn); err != nil {
		return 0, date, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), req)
	if err != nil {
		return 0, date, err
	}
	_, _ = io.CopyN(io.Discard, resp.Body, 1<<16)     // so that the connection is closed cleanly
	date, _ = http.ParseTime(resp.Header.Get("Date")) // without it, date is zero
	return resp.StatusCode, date, resp.Body.Close()
}

// Late reports whether err means that the server did not answer in time.
func Late(err error) bool {
	var network net.Error
	return errors.Is(err, context.DeadlineExceeded) || errors.As(err, &network) && network.Timeout() ||
		errors.Is(err, syscall.EHOSTUNREACH) || errors.Is(err, syscall.ENETUNREACH)
}

// Closed reports whether err means that the server closed the connection.
func Closed(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// Unnamed connects to all servers concurrently and returns the names that the
// certificate of the first to answer is not valid for: clients that use one of
// them would not trust the server. answered is false if none answered. The names
// of a balancer must be in the certificates of all servers.
func Unnamed(ctx context.Context, dial Dial, servers []netip.AddrPort, names []string) (missing []string, answered bool) {
	contacts := make(chan *Contact, len(servers))
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, s := range servers {
		go func() {
			c, _ := Reach(ctx, dial, s.String(), s.Addr().String())
			contacts <- c
		}()
	}
	for range servers {
		c := <-contacts
		if c == nil || !slices.Contains(c.Leaf.DNSNames, "kubernetes") {
			continue // no answer, or not an API server
		}
		for _, n := range names {
			if c.Leaf.VerifyHostname(n) != nil {
				missing = append(missing, n)
			}
		}
		return missing, true
	}
	return nil, false
}
