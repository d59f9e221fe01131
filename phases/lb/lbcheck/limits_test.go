package lbcheck_test

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hactl/hactl/phases/lb/lbcheck"
)

// drips answers, but never comes to the end of its header.
func (a *authority) drips(node string) func(net.Conn) {
	leaf, key := sign(a.t, &x509.Certificate{
		Subject: pkix.Name{CommonName: "kube-apiserver"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		DNSNames: []string{"kubernetes", node}, IPAddresses: []net.IP{net.ParseIP("10.0.0.100")},
	}, a)
	settings := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{leaf.Raw}, PrivateKey: key}}}
	return func(raw net.Conn) {
		defer raw.Close()
		conn := tls.Server(raw, settings)
		if _, err := http.ReadRequest(bufio.NewReader(conn)); err != nil {
			return
		}
		for _, err := fmt.Fprint(conn, "HTTP/1.1 200 OK\r\nX: "); err == nil; _, err = conn.Write([]byte("x")) {
			time.Sleep(time.Second)
		}
	}
}

// However many connections and hosts are slow, the answer comes after seconds.
func TestInspectIsBounded(t *testing.T) {
	cases := map[string]struct {
		reason string
		change func(network, *authority, *lbcheck.Inspection)
		want   lbcheck.Answer
		limit  time.Duration
	}{
		"SlowBackend": {"the only server drips", func(n network, a *authority, i *lbcheck.Inspection) {
			n[lb], i.Servers, i.Balancers = a.drips("cp-1"), nil, nil
		}, lbcheck.Timeout, 9 * time.Second},
		"OneSlowOfThree": {"the others are met", func(n network, a *authority, i *lbcheck.Inspection) {
			n[lb] = inTurn(a.drips("cp-1"), a.apiServer("cp-2", "10.0.0.12", 200, "10.0.0.100"))
			i.Servers, i.Balancers = nil, nil
		}, lbcheck.Timeout, 9 * time.Second},
		"SlowServers": {"servers that are not met are all slow by themselves", func(n network, _ *authority, i *lbcheck.Inspection) {
			for k := range 4 {
				at := fmt.Sprintf("10.0.1.%d:6443", k+1)
				n[at] = hangs
				i.Servers = append(i.Servers, server(t, fmt.Sprintf("far-%d=%s", k, at)))
			}
		}, lbcheck.Good, 7 * time.Second},
		"SlowBalancers": {"other balancers are all slow", func(n network, _ *authority, i *lbcheck.Inspection) {
			for k := range 4 {
				at := netip.MustParseAddrPort(fmt.Sprintf("10.0.2.%d:6443", k+1))
				n[at.String()] = hangs
				i.Balancers = append(i.Balancers, at)
			}
		}, lbcheck.Good, 7 * time.Second},
		"SlowAddresses": {"a name leads to many hosts", func(n network, _ *authority, i *lbcheck.Inspection) {
			named("10.0.3.1", "10.0.3.2", "10.0.3.3", "10.0.3.4")(i)
			for k := range 4 {
				n[fmt.Sprintf("10.0.3.%d:6443", k+1)] = hangs
			}
		}, lbcheck.Timeout, 7 * time.Second},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ours := newAuthority(t, "kubernetes")
				n, i := three(t, ours)
				c.change(n, ours, i)
				i.Dial = n.dial
				defer time.Sleep(2 * time.Second) // the servers see that the connections are closed
				began := time.Now()
				report, err := lbcheck.Inspect(t.Context(), *i)
				if err != nil {
					t.Fatal(err)
				}
				if report.Answer != c.want {
					t.Errorf("%s: %s, want %s: %+v", c.reason, report.Answer, c.want, report.Problems)
				}
				if took := time.Since(began); took > c.limit {
					t.Errorf("%s: it took %s, want at most %s", c.reason, took, c.limit)
				}
			})
		})
	}
}

// A certificate that the cluster's own CA may not sign is no other cluster's.
func TestInspectJudgesTheCA(t *testing.T) {
	for name, change := range map[string]func(*x509.Certificate){
		"ClientsOnly": func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} },
		"Constraints": func(c *x509.Certificate) { c.PermittedDNSDomains = []string{"corp.example"} },
		"Expired":     func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				template := &x509.Certificate{
					Subject: pkix.Name{CommonName: "kubernetes"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
				}
				change(template)
				ours := &authority{t: t}
				ours.cert, ours.key = sign(t, template, nil)
				n, i := three(t, ours)
				i.Dial = n.dial
				report, err := lbcheck.Inspect(t.Context(), *i)
				if err != nil {
					t.Fatal(err)
				}
				if report.Answer != lbcheck.BadCertificate {
					t.Errorf("got %s: %+v", report.Answer, report.Problems)
				}
			})
		})
	}
}
