package rotateca

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/apiprobe"
	"github.com/hactl/hactl/internal/port/wait"
)

const (
	// sizeLimit is how many bytes of an answer are read.
	sizeLimit = 64 << 10
	// preface begins an HTTP/2 connection, with empty settings (RFC 9113, 3.4).
	preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"
)

// Credential is a client certificate with its key, in PEM, or headers, or both.
type Credential struct {
	Cert   []byte      `json:"cert,omitempty"`
	Key    []byte      `json:"key,omitempty"`
	Header http.Header `json:"header,omitempty"`
}

// Question is one request on a connection of its own.
type Question struct {
	Credential
	Address string
	// Path is empty for etcd, which decides in the handshake. With a Body, the request is a POST.
	Path, Body string
	// Roots verify an API server before it gets headers. Without them, any server is asked.
	Roots *x509.CertPool
}

// Answer says whether a server has authenticated the client.
type Answer struct {
	Accepted bool
	// Served is the server's certificate. It may be nil after a refusal.
	Served *x509.Certificate
	Body   []byte
}

// Network returns the function that asks real servers. Anything but a clear yes or no is an error.
func Network(dial apiprobe.Dial) func(context.Context, Question) (Answer, error) {
	return func(ctx context.Context, q Question) (Answer, error) {
		ctx, cancel := context.WithTimeout(ctx, wait.Prompt)
		defer cancel()
		settings := &tls.Config{InsecureSkipVerify: true}
		if q.Roots != nil {
			settings = &tls.Config{RootCAs: q.Roots, ServerName: config.ServerName}
		}
		if q.Cert != nil {
			pair, err := tls.X509KeyPair(q.Cert, q.Key)
			if err != nil {
				return Answer{}, err
			}
			// Certificates would be withheld from a server that names other CAs.
			settings.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
		}
		if q.Path == "" {
			return askEtcd(ctx, dial, q.Address, settings)
		}
		return roundTrip(ctx, &http.Transport{DialContext: dial, TLSClientConfig: settings, DisableKeepAlives: true}, q)
	}
}

// askEtcd tries both versions of HTTP: gRPC needs the second, on which the peer port of etcd 3.5
// hangs up.
func askEtcd(ctx context.Context, dial apiprobe.Dial, address string, settings *tls.Config) (Answer, error) {
	settings.NextProtos = []string{"h2", "http/1.1"}
	a, err := handshake(ctx, dial, address, settings.Clone(), preface)
	if err == nil || ctx.Err() != nil {
		return a, err
	}
	settings.NextProtos = nil
	return handshake(ctx, dial, address, settings, "GET /version HTTP/1.1\r\nHost: etcd\r\n\r\n")
}

// handshake waits for the server's first byte: with TLS 1.3, a refusal follows the handshake.
func handshake(ctx context.Context, dial apiprobe.Dial, address string, settings *tls.Config, greeting string) (Answer, error) {
	raw, err := dial(ctx, "tcp", address)
	if err != nil {
		return Answer{}, err
	}
	context.AfterFunc(ctx, func() { _ = raw.Close() })
	conn := tls.Client(raw, settings)
	_, _ = io.WriteString(conn, greeting) // Read reports the reason
	var alert *net.OpError
	switch _, err := conn.Read(make([]byte, 1)); {
	case errors.As(err, &alert) && alert.Op == "remote error":
		return Answer{}, nil
	case err != nil:
		return Answer{}, err
	}
	return Answer{Accepted: true, Served: conn.ConnectionState().PeerCertificates[0]}, nil
}

func roundTrip(ctx context.Context, transport http.RoundTripper, q Question) (Answer, error) {
	method := http.MethodGet
	if q.Body != "" {
		method = http.MethodPost
	}
	request, err := http.NewRequestWithContext(ctx, method, "https://"+q.Address+q.Path, strings.NewReader(q.Body))
	if err != nil {
		return Answer{}, err
	}
	maps.Copy(request.Header, q.Header)
	request.Header.Set("Content-Type", "application/json")
	response, err := transport.RoundTrip(request)
	if err != nil {
		return Answer{}, err
	}
	defer response.Body.Close()
	a := Answer{Served: response.TLS.PeerCertificates[0]}
	a.Body, err = io.ReadAll(io.LimitReader(response.Body, sizeLimit))
	switch response.StatusCode {
	case http.StatusOK, http.StatusCreated:
		a.Accepted = true
	case http.StatusForbidden:
		a.Accepted = !bytes.Contains(a.Body, []byte("system:anonymous"))
	case http.StatusUnauthorized:
	default:
		return a, fmt.Errorf("it answers with status %d", response.StatusCode)
	}
	return a, err
}
