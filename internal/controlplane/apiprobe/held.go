package apiprobe

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/hactl/hactl/internal/port/wait"
)

// Held is a connection to an API server that stays open. Like Reach, it verifies nothing and sends
// no secrets.
type Held struct {
	// Leaf is the certificate of the server.
	Leaf *x509.Certificate

	raw     net.Conn
	conn    *tls.Conn
	answers *bufio.Reader
	address string
}

// Hold makes a connection. The caller closes it.
func Hold(ctx context.Context, dial Dial, address, name string) (*Held, error) {
	ctx, cancel := context.WithTimeout(ctx, wait.Prompt)
	defer cancel()
	raw, err := dial(ctx, "tcp", address)
	if err != nil {
		return nil, &Error{Dialling, err}
	}
	conn := tls.Client(raw, &tls.Config{ServerName: name, InsecureSkipVerify: true, MinVersion: tls.VersionTLS12})
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, &Error{Handshaking, err}
	}
	return &Held{conn.ConnectionState().PeerCertificates[0], raw, conn, bufio.NewReader(conn), address}, nil
}

// Ask sends a request that costs the server nothing, and blocks until any answer has come or the
// connection has ended.
func (h *Held) Ask() error {
	if _, err := fmt.Fprintf(h.conn, "GET /version HTTP/1.1\r\nHost: %s\r\nUser-Agent: hactl\r\n\r\n", h.address); err != nil {
		return err
	}
	resp, err := http.ReadResponse(h.answers, nil)
	if err != nil {
		return err
	}
	_, _ = io.CopyN(io.Discard, resp.Body, 1<<16) // a longer one fails the next request
	return nil
}

// Close ends the connection. It may be called during Ask, and more than once.
func (h *Held) Close() { _ = h.raw.Close() }
