package certs

import (
	"cmp"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"
)

const (
	// DefaultValidity is the default validity of a leaf certificate (kubeadm
	// v1beta4, certificateValidityPeriod).
	DefaultValidity = 365 * 24 * time.Hour
	// DefaultCAValidity is that of an authority (caCertificateValidityPeriod).
	DefaultCAValidity = 10 * DefaultValidity

	// The clocks of nodes differ slightly. kubeadm v1.37 backdates as much.
	backdate = 5 * time.Minute

	leafKeyUsage = x509.KeyUsageDigitalSignature | x509.KeyUsageKeyEncipherment
)

var (
	// ErrExternalCA says that an authority cannot sign because its private key
	// is not available.
	ErrExternalCA = errors.New("the private key of the CA is not available")
	// ErrNoName says that a certificate was requested without a common name.
	ErrNoName = errors.New("a certificate needs a common name")
	// ErrNoUsage says that a certificate was requested without usages.
	ErrNoUsage = errors.New("a certificate needs at least one extended key usage")
)

// Authority is a certificate authority.
type Authority struct {
	Cert *x509.Certificate
	// Key is nil for an external CA, which can verify but not issue.
	Key crypto.Signer
}

// AuthoritySpec describes a new authority.
type AuthoritySpec struct {
	CommonName string
	// Validity counts from now; zero means DefaultCAValidity.
	Validity time.Duration
}

// Leaf describes a certificate that is not that of an authority.
type Leaf struct {
	CommonName string
	// AnyCommonName accepts an existing certificate with another common name, or
	// none: nobody reads that of a server, or of a client of etcd.
	AnyCommonName bool
	Organizations []string
	// DNSNames and IPs are the subject alternative names.
	DNSNames []string
	IPs      []netip.Addr
	Usages   []x509.ExtKeyUsage
	// Validity counts from now; zero means DefaultValidity.
	Validity time.Duration
}

// Pair is a certificate with its private key.
type Pair struct {
	Cert *x509.Certificate
	// Key is nil if it is not available.
	Key crypto.Signer
	// Chain holds the intermediate certificates between Cert and its root.
	Chain []*x509.Certificate
	// KeyInCert says that the file of the certificate also holds a private key.
	KeyInCert bool
}

// NewAuthority creates a self-signed authority with the given key. As with
// kubeadm, its common name is also its DNS name. It returns ErrNoName if spec has
// none.
func NewAuthority(spec AuthoritySpec, key crypto.Signer, now time.Time) (*Authority, error) {
	if spec.CommonName == "" {
		return nil, ErrNoName
	}
	validity := cmp.Or(spec.Validity, DefaultCAValidity)
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: spec.CommonName},
		DNSNames:              []string{spec.CommonName},
		NotBefore:             now.Add(-backdate).UTC(),
		NotAfter:              now.Add(validity).UTC(),
		KeyUsage:              leafKeyUsage | x509.KeyUsageCertSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
	}
	cert, err := create(template, template, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("create the CA %q: %w", spec.CommonName, err)
	}
	return &Authority{Cert: cert, Key: key}, nil
}

// errNotSelfSigned says that another CA signed that of an authority.
var errNotSelfSigned = errors.New("another CA signed this one, so only that can renew it")

// Renew returns the authority with a new certificate for the same key and subject,
// so that what it has signed stays valid. It returns ErrExternalCA without the key,
// and errNotSelfSigned for an intermediate CA.
func (a *Authority) Renew(validity time.Duration, now time.Time) (*Authority, error) {
	old := a.Cert
	switch {
	case a.Key == nil:
		return nil, ErrExternalCA
	case old.CheckSignatureFrom(old) != nil:
		return nil, errNotSelfSigned
	}
	// The rest of a parsed certificate is what CreateCertificate takes: also the
	// subject as it is encoded, and the key's ID, by which others find the CA.
	template := *old
	template.SerialNumber, template.SignatureAlgorithm = nil, x509.UnknownSignatureAlgorithm
	template.NotBefore, template.NotAfter = now.Add(-backdate).UTC(), now.Add(cmp.Or(validity, DefaultCAValidity)).UTC()
	cert, err := create(&template, &template, a.Key.Public(), a.Key)
	if err != nil {
		return nil, fmt.Errorf("renew the CA %q: %w", old.Subject.CommonName, err)
	}
	return &Authority{Cert: cert, Key: a.Key}, nil
}

// Issue signs a certificate for key. Its validity stays within that of the
// authority. Issue returns ErrExternalCA if the
// authority has no key, ErrNoName or ErrNoUsage if leaf lacks one of these,
// and an *ExpiredError or a *NotYetValidError if the authority is not valid
// now.
func (a *Authority) Issue(leaf Leaf, key crypto.Signer, now time.Time) (*Pair, error) {
	if err := a.mayIssue(leaf, now); err != nil {
		return nil, err
	}
	validity := cmp.Or(leaf.Validity, DefaultValidity)
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: leaf.CommonName, Organization: unique(leaf.Organizations)},
		DNSNames:              unique(leaf.DNSNames),
		IPAddresses:           netIPs(leaf.IPs),
		NotBefore:             later(now.Add(-backdate), a.Cert.NotBefore).UTC(),
		NotAfter:              now.Add(min(validity, a.Cert.NotAfter.Sub(now))).UTC(),
		KeyUsage:              leafKeyUsage,
		ExtKeyUsage:           leaf.Usages,
		BasicConstraintsValid: true,
	}
	cert, err := create(template, a.Cert, key.Public(), a.Key)
	if err != nil {
		return nil, fmt.Errorf("issue the certificate %q: %w", leaf.CommonName, err)
	}
	return &Pair{Cert: cert, Key: key}, nil
}

func (a *Authority) mayIssue(leaf Leaf, now time.Time) error {
	if a.Key == nil {
		return ErrExternalCA
	}
	if err := leaf.complete(); err != nil {
		return err
	}
	if err := inTime(a.Cert, now); err != nil {
		return fmt.Errorf("CA %q: %w", a.Cert.Subject.CommonName, err)
	}
	return nil
}

// complete returns ErrNoName or ErrNoUsage if the leaf lacks one of these.
func (l Leaf) complete() error {
	switch {
	case l.CommonName == "":
		return ErrNoName
	case len(l.Usages) == 0:
		return ErrNoUsage
	}
	return nil
}

// create signs the template. CreateCertificate chooses a random serial number of 20
// octets (RFC 5280, 4.1.2.2).
func create(template, parent *x509.Certificate, public crypto.PublicKey, signer crypto.Signer) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, parent, public, signer)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// unique sorts texts and drops empty and repeated ones.
func unique(texts []string) []string {
	sorted := slices.Clone(texts)
	slices.Sort(sorted)
	return slices.DeleteFunc(slices.Compact(sorted), func(s string) bool { return s == "" })
}

// netIPs drops invalid and repeated addresses. 10.0.0.1 and
// ::ffff:10.0.0.1 are the same address.
func netIPs(addrs []netip.Addr) []net.IP {
	var ips []net.IP
	for _, a := range addrs {
		ip := net.IP(a.Unmap().AsSlice())
		if a.IsValid() && !slices.ContainsFunc(ips, ip.Equal) {
			ips = append(ips, ip)
		}
	}
	return ips
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
