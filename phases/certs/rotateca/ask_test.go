package rotateca

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
)

type cannedAnswer struct {
	status int
	body   string
}

func (c cannedAnswer) RoundTrip(*http.Request) (*http.Response, error) {
	state := &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{}}}
	return &http.Response{StatusCode: c.status, Body: io.NopCloser(strings.NewReader(c.body)), TLS: state}, nil
}

func TestOnlyClearAnswersCount(t *testing.T) {
	for answer, want := range map[cannedAnswer]struct{ accepted, unclear bool }{
		{200, ""}: {accepted: true},
		{403, "Forbidden (user=" + probeUser + ")"}: {accepted: true},
		{403, "Forbidden (user=system:anonymous)"}:  {},
		{401, ""}:                    {},
		{302, ""}:                    {unclear: true},
		{500, "Authorization error"}: {unclear: true},
	} {
		got, err := roundTrip(t.Context(), answer, Question{Address: "node:10250", Path: "/healthz"})
		if got.Accepted != want.accepted || (err != nil) != want.unclear {
			t.Errorf("%v: got %t, %v, want %+v", answer, got.Accepted, err, want)
		}
	}
}

func TestPeerPortWithoutHTTP2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := issue(newCA("etcd-ca"), "peer")
		settings := &tls.Config{Certificates: []tls.Certificate{must(tls.X509KeyPair(c.Cert, c.Key))}, SessionTicketsDisabled: true}
		ask := Network(func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			go func() {
				defer server.Close()
				conn, method := tls.Server(server, settings), make([]byte, 3)
				if _, _ = io.ReadFull(conn, method); string(method) == http.MethodGet {
					_, _ = io.WriteString(conn, "HTTP/1.1 200 OK")
				}
			}()
			return client, nil
		})
		if a, err := ask(t.Context(), Question{Credential: c}); err != nil || !a.Accepted {
			t.Errorf("got %t, %v, want the client accepted", a.Accepted, err)
		}
	})
}
