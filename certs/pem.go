package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/hactl/hactl/config/textfile"
)

// The PEM labels that kubeadm writes, and PKCS #8's (RFC 7468), which other
// tools write.
const (
	blockCert      = "CERTIFICATE"
	blockRSAKey    = "RSA PRIVATE KEY"
	blockECKey     = "EC PRIVATE KEY"
	blockPKCS8Key  = "PRIVATE KEY"
	blockPublicKey = "PUBLIC KEY"
)

var (
	// ErrNoPEM says that data lacks a PEM block of the expected type.
	ErrNoPEM = errors.New("no such PEM block")
	// ErrEncryptedKey says that a key needs a passphrase, which no component can supply.
	ErrEncryptedKey = errors.New("the private key is encrypted with a passphrase")
	// errUnsupportedKey says that a key is neither RSA nor ECDSA.
	errUnsupportedKey = errors.New("the key is neither RSA nor ECDSA")
)

// EncodeCert writes certificates as PEM, in the given order.
func EncodeCert(certs ...*x509.Certificate) []byte {
	var out []byte
	for _, c := range certs {
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: blockCert, Bytes: c.Raw})...)
	}
	return out
}

// ParseCerts reads all certificates of PEM data in order and ignores other blocks.
// It returns ErrNoPEM if data has none, and otherwise at least one certificate.
func ParseCerts(data []byte) ([]*x509.Certificate, error) {
	return parseAll(data, blockCert, "certificate", x509.ParseCertificate)
}

// parseAll reads all blocks of one type.
func parseAll[T any](data []byte, blockType, what string, parse func([]byte) (T, error)) ([]T, error) {
	var list []T
	for block, rest := pem.Decode(textfile.Decode(data)); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != blockType {
			continue
		}
		value, err := parse(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s %d: %w", what, len(list)+1, err)
		}
		list = append(list, value)
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("%w: %s", ErrNoPEM, blockType)
	}
	return list, nil
}

// EncodeKey writes a private key as kubeadm does: PKCS #1 for RSA, SEC 1 for
// ECDSA. It returns errUnsupportedKey for other keys.
func EncodeKey(key crypto.Signer) ([]byte, error) {
	switch k := key.(type) {
	case *rsa.PrivateKey:
		return pem.EncodeToMemory(&pem.Block{Type: blockRSAKey, Bytes: x509.MarshalPKCS1PrivateKey(k)}), nil
	case *ecdsa.PrivateKey:
		der, err := x509.MarshalECPrivateKey(k)
		if err != nil {
			return nil, fmt.Errorf("encode the private key: %w", err)
		}
		return pem.EncodeToMemory(&pem.Block{Type: blockECKey, Bytes: der}), nil
	}
	return nil, errUnsupportedKey
}

// Blocks returns the certificates and keys of PEM data, in their order, without
// the text around them and without their headers: neither says anything, but a
// program that reads the file as something else could obey it. Blocks of other
// types are left out.
func Blocks(data []byte) []byte {
	var out []byte
	for block, rest := pem.Decode(textfile.Decode(data)); block != nil; block, rest = pem.Decode(rest) {
		switch block.Type {
		case blockCert, blockRSAKey, blockECKey, blockPKCS8Key, blockPublicKey:
			out = append(out, pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: block.Bytes})...)
		}
	}
	return out
}

// HoldsKey says whether PEM data has a private key of any kind.
func HoldsKey(data []byte) bool {
	for block, rest := pem.Decode(textfile.Decode(data)); block != nil; block, rest = pem.Decode(rest) {
		if strings.HasSuffix(block.Type, blockPKCS8Key) {
			return true
		}
	}
	return false
}

// ParseKey reads the first private key of PEM data, as PKCS #1, SEC 1 or
// PKCS #8. It returns ErrNoPEM if data has none and errUnsupportedKey for a key
// that is neither RSA nor ECDSA. Errors never quote the key. Go checks an RSA key for 2 ms,
// and the phases read the same few keys again and again, so keys that were read are kept.
func ParseKey(data []byte) (crypto.Signer, error) {
	id := sha256.Sum256(data)
	if key, ok := parsedKeys.Load(id); ok {
		return key.(crypto.Signer), nil
	}
	key, err := parseKey(data)
	if err == nil {
		parsedKeys.Store(id, key)
	}
	return key, err
}

// parsedKeys maps the SHA-256 of PEM data to its crypto.Signer.
var parsedKeys sync.Map

func parseKey(data []byte) (crypto.Signer, error) {
	for block, rest := pem.Decode(textfile.Decode(data)); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "ENCRYPTED "+blockPKCS8Key || block.Headers["DEK-Info"] != "" { // RFC 7468, RFC 1421
			return nil, ErrEncryptedKey
		}
		switch block.Type {
		case blockRSAKey:
			key, err := x509.ParsePKCS1PrivateKey(block.Bytes)
			return signer(key, err)
		case blockECKey:
			key, err := x509.ParseECPrivateKey(block.Bytes)
			return signer(key, err)
		case blockPKCS8Key:
			key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
			return signer(key, err)
		}
	}
	return nil, fmt.Errorf("%w: %s", ErrNoPEM, blockPKCS8Key)
}

// signer returns errUnsupportedKey for keys that EncodeKey cannot write.
func signer(key crypto.PrivateKey, err error) (crypto.Signer, error) {
	if err != nil {
		return nil, fmt.Errorf("the private key cannot be read: %w", err)
	}
	switch k := key.(type) {
	case *rsa.PrivateKey:
		return k, nil
	case *ecdsa.PrivateKey:
		return k, nil
	}
	return nil, errUnsupportedKey
}

// EncodePublicKey writes a public key as PKIX (RFC 5280).
func EncodePublicKey(key crypto.PublicKey) ([]byte, error) {
	der, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		return nil, fmt.Errorf("encode the public key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: blockPublicKey, Bytes: der}), nil
}

// ParsePublicKeys reads all public keys of PEM data in order: a file with service
// account keys may hold several. It returns ErrNoPEM if data has none.
func ParsePublicKeys(data []byte) ([]crypto.PublicKey, error) {
	return parseAll(data, blockPublicKey, "public key", func(der []byte) (crypto.PublicKey, error) { return x509.ParsePKIXPublicKey(der) })
}

// SamePublicKey says whether two public keys are the same.
func SamePublicKey(a, b crypto.PublicKey) bool {
	switch k := a.(type) {
	case *rsa.PublicKey:
		return k.Equal(b)
	case *ecdsa.PublicKey:
		return k.Equal(b)
	}
	return false
}

// Pin returns "sha256:" and the hash of the certificate's public key in
// hexadecimal, as --discovery-token-ca-cert-hash takes it (RFC 7469, 2.4).
func Pin(cert *x509.Certificate) string {
	sum := sha256.Sum256(cert.RawSubjectPublicKeyInfo)
	return "sha256:" + hex.EncodeToString(sum[:])
}

// SameAuthorityAs returns a function that reports whether a certificate belongs to the
// same CA as ca: a CA that is renewed keeps its key and its subject.
func SameAuthorityAs(ca *x509.Certificate) func(*x509.Certificate) bool {
	return func(c *x509.Certificate) bool {
		return string(ca.RawSubject) == string(c.RawSubject) && SamePublicKey(ca.PublicKey, c.PublicKey)
	}
}

// Overlap reports whether two PEM bundles have a CA in common.
func Overlap(a, b []byte) bool {
	listA, errA := ParseCerts(a)
	listB, errB := ParseCerts(b)
	return errA == nil && errB == nil && slices.ContainsFunc(listA, func(c *x509.Certificate) bool {
		return slices.ContainsFunc(listB, SameAuthorityAs(c))
	})
}
