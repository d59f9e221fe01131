package certs

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/hactl/hactl/config/textfile"
)

const blockRequest = "CERTIFICATE REQUEST"

// ErrOtherRequest says that a signing request is for a different certificate.
var ErrOtherRequest = errors.New("the request is for a different certificate")

// CreateRequest returns a certificate signing request for leaf (RFC 2986) in PEM,
// signed with key. In addition to subject and names it requests leaf's usages,
// which a CA may copy. It returns ErrNoName or ErrNoUsage if leaf lacks one of
// these.
func CreateRequest(leaf Leaf, key crypto.Signer) ([]byte, error) {
	if err := leaf.complete(); err != nil {
		return nil, err
	}
	usages, err := usageExtension(leaf.Usages)
	if err != nil {
		return nil, fmt.Errorf("request the certificate %q: %w", leaf.CommonName, err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{
		Subject:         pkix.Name{CommonName: leaf.CommonName, Organization: unique(leaf.Organizations)},
		DNSNames:        unique(leaf.DNSNames),
		IPAddresses:     netIPs(leaf.IPs),
		ExtraExtensions: []pkix.Extension{usages},
	}, key)
	if err != nil {
		return nil, fmt.Errorf("request the certificate %q: %w", leaf.CommonName, err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: blockRequest, Bytes: der}), nil
}

// usageExtension is extKeyUsage (RFC 5280, 4.2.1.12).
func usageExtension(usages []x509.ExtKeyUsage) (pkix.Extension, error) {
	ids := map[x509.ExtKeyUsage]asn1.ObjectIdentifier{
		x509.ExtKeyUsageServerAuth: {1, 3, 6, 1, 5, 5, 7, 3, 1},
		x509.ExtKeyUsageClientAuth: {1, 3, 6, 1, 5, 5, 7, 3, 2},
	}
	var list []asn1.ObjectIdentifier
	for _, u := range usages {
		id, ok := ids[u]
		if !ok {
			return pkix.Extension{}, fmt.Errorf("usage %v cannot be requested", u)
		}
		list = append(list, id)
	}
	value, err := asn1.Marshal(list)
	return pkix.Extension{Id: asn1.ObjectIdentifier{2, 5, 29, 37}, Value: value}, err
}

// ParseRequest reads the first signing request of PEM data and checks its
// signature. It returns ErrNoPEM if data has none.
func ParseRequest(data []byte) (*x509.CertificateRequest, error) {
	for block, rest := pem.Decode(textfile.Decode(data)); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != blockRequest && block.Type != "NEW "+blockRequest {
			continue
		}
		r, err := x509.ParseCertificateRequest(block.Bytes)
		if err != nil {
			return nil, err
		}
		return r, r.CheckSignature()
	}
	return nil, fmt.Errorf("%w: %s", ErrNoPEM, blockRequest)
}

// VerifyRequest returns why PEM data is not the signing request for leaf and
// key: an error of ParseRequest, ErrKeyMismatch, or an error that wraps
// ErrOtherRequest. It ignores usages, which other tools do not request.
func VerifyRequest(data []byte, leaf Leaf, key crypto.Signer) error {
	r, err := ParseRequest(data)
	if err != nil {
		return err
	}
	if !SamePublicKey(key.Public(), r.PublicKey) {
		return ErrKeyMismatch
	}
	for _, x := range []struct {
		what      string
		got, want []string
	}{
		{"common name is", []string{r.Subject.CommonName}, []string{leaf.CommonName}},
		{"organizations are", unique(r.Subject.Organization), unique(leaf.Organizations)},
		{"DNS names are", unique(r.DNSNames), unique(leaf.DNSNames)},
		{"addresses are", sortedIPs(r.IPAddresses), sortedIPs(netIPs(leaf.IPs))},
	} {
		if !slices.Equal(x.got, x.want) {
			return fmt.Errorf("%w: its %s %q, not %q", ErrOtherRequest, x.what, x.got, x.want)
		}
	}
	return nil
}

func sortedIPs(ips []net.IP) []string {
	var texts []string
	for _, ip := range ips {
		texts = append(texts, ip.String())
	}
	return unique(texts)
}
