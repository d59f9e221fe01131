package rotateca

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"strings"
	"testing"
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
