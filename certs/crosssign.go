package certs

import (
	"crypto/x509"
	"errors"
	"fmt"
)

// ErrPathLength says that an authority may not sign other authorities.
var ErrPathLength = errors.New("its path length constraint forbids CAs below it")

// CrossSign certifies the subject and key of another CA. If a server of that CA sends the
// result along, clients that trust only a accept it (RFC 4210, 4.4). CrossSign returns
// ErrExternalCA or ErrPathLength if a cannot do that.
func (a *Authority) CrossSign(ca *x509.Certificate) (*x509.Certificate, error) {
	switch {
	case a.Key == nil:
		return nil, ErrExternalCA
	case a.Cert.MaxPathLenZero:
		return nil, ErrPathLength
	}
	cert, err := create(&x509.Certificate{
		RawSubject: ca.RawSubject, SubjectKeyId: ca.SubjectKeyId,
		AuthorityKeyId: a.Cert.SubjectKeyId, // not the default if both have the same subject
		NotBefore:      ca.NotBefore, NotAfter: ca.NotAfter,
		KeyUsage: x509.KeyUsageCertSign, BasicConstraintsValid: true, IsCA: true,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}, a.Cert, ca.PublicKey, a.Key)
	if err != nil {
		return nil, fmt.Errorf("cross-sign the CA %q: %w", ca.Subject.CommonName, err)
	}
	return cert, nil
}
