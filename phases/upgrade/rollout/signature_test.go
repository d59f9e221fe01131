package rollout

import (
	"crypto/x509"
	"testing"
	"time"

	"github.com/hactl/hactl/certs"
)

// Only an API server's certificate signs rollouts, whatever else the cluster's CA has issued.
func TestSigner(t *testing.T) {
	now := time.Now()
	newCA := func() *certs.Authority {
		key, err := certs.NewKey(certs.ECDSAP256)
		if err != nil {
			t.Fatal(err)
		}
		ca, err := certs.NewAuthority(certs.AuthoritySpec{CommonName: "kubernetes"}, key, now)
		if err != nil {
			t.Fatal(err)
		}
		return ca
	}
	ca, other, roots := newCA(), newCA(), x509.NewCertPool()
	roots.AddCert(ca.Cert)
	const service = "kubernetes.default.svc"
	for name, c := range map[string]struct {
		issuer        *certs.Authority
		subject, host string
		usage         x509.ExtKeyUsage
		trusted       bool
	}{
		"APIServer":   {ca, "kube-apiserver", service, x509.ExtKeyUsageServerAuth, true},
		"OtherCA":     {other, "kube-apiserver", service, x509.ExtKeyUsageServerAuth, false},
		"Client":      {ca, "kube-apiserver", service, x509.ExtKeyUsageClientAuth, false},
		"Kubelet":     {ca, "system:node:web-1", service, x509.ExtKeyUsageServerAuth, false},
		"OtherServer": {ca, "webhook", "webhook.default.svc", x509.ExtKeyUsageServerAuth, false},
	} {
		leaf := certs.Leaf{CommonName: c.subject, DNSNames: []string{c.host}, Usages: []x509.ExtKeyUsage{c.usage}}
		pair, err := c.issuer.Issue(leaf, other.Key, now)
		if err != nil {
			t.Fatal(err)
		}
		s := signature{Certificate: string(certs.EncodeCert(pair.Cert, c.issuer.Cert))}
		if _, err := s.signer(roots, now); (err == nil) != c.trusted {
			t.Errorf("%s: %v", name, err)
		}
	}
}
