package rotation

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/hmac"
	"crypto/hpke"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/hactl/hactl/certs"
)

// Envelope carries new keys through the cluster. Opening it takes the serving key of one of
// the API servers, so neither the datastore nor a leaked CA key reveals them. Making one
// takes the service account key, so write access to the record cannot plant keys.
type Envelope struct {
	// Seeds holds one random value, encrypted for each control plane.
	Seeds map[string][]byte `json:"seeds"`
	Data  []byte            `json:"data"`
}

// errNotAddressed means that the keys of this node do not open an Envelope.
var errNotAddressed = errors.New("the new keys were not sealed for this control plane")

// label separates this use of the keys from all others.
const label = "hactl rotation v1"

// Identity holds the private keys of a control plane.
type Identity struct {
	Serving, ServiceAccount crypto.Signer
}

// Seal encrypts plain for the serving keys, which are RSA or ECDSA keys, by node.
func (id Identity) Seal(plain []byte, recipients map[string]crypto.PublicKey) (*Envelope, error) {
	seed := []byte(certs.NewCertificateKey())
	key, err := SharedKey(id.ServiceAccount, seed)
	if err != nil {
		return nil, err
	}
	e := &Envelope{Seeds: map[string][]byte{}}
	for node, public := range recipients {
		if e.Seeds[node], err = wrap(public, seed); err != nil {
			return nil, fmt.Errorf("seal the new keys for %s: %w", node, err)
		}
	}
	e.Data, err = certs.Seal(key, plain)
	return e, err
}

// Open returns what was sealed, or errNotAddressed.
func (id Identity) Open(e *Envelope) ([]byte, error) {
	if e == nil {
		return nil, errNotAddressed
	}
	for _, wrapped := range e.Seeds { // a restored node may have another name
		seed, err := unwrap(id.Serving, wrapped)
		if err != nil {
			continue
		}
		key, err := SharedKey(id.ServiceAccount, seed)
		if err != nil {
			return nil, err
		}
		if plain, err := certs.Open(key, e.Data); err == nil {
			return plain, nil
		}
	}
	return nil, errNotAddressed
}

// SharedKey derives a key for certs.Seal that all control planes can compute.
func SharedKey(serviceAccount crypto.Signer, purpose []byte) (key [certs.CertificateKeySize]byte, err error) {
	secret, err := x509.MarshalPKCS8PrivateKey(serviceAccount)
	if err != nil {
		return key, fmt.Errorf("encode the service account key: %w", err)
	}
	mac := hmac.New(sha256.New, secret)
	mac.Write(append([]byte(label), purpose...))
	copy(key[:], mac.Sum(nil))
	return key, nil
}

// wrap encrypts with RSA-OAEP (RFC 8017) or HPKE (RFC 9180).
func wrap(key crypto.PublicKey, seed []byte) ([]byte, error) {
	switch key := key.(type) {
	case *rsa.PublicKey:
		return rsa.EncryptOAEP(sha256.New(), rand.Reader, key, seed, []byte(label))
	case *ecdsa.PublicKey:
		point, err := key.ECDH()
		if err != nil {
			return nil, err
		}
		public, err := hpke.NewDHKEMPublicKey(point)
		if err != nil {
			return nil, err
		}
		return hpke.Seal(public, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(label), seed)
	}
	return nil, errors.New("its API server has neither an RSA nor an ECDSA key")
}

func unwrap(key crypto.Signer, wrapped []byte) ([]byte, error) {
	switch key := key.(type) {
	case *rsa.PrivateKey:
		return rsa.DecryptOAEP(sha256.New(), nil, key, wrapped, []byte(label))
	case *ecdsa.PrivateKey:
		scalar, err := key.ECDH()
		if err != nil {
			return nil, err
		}
		private, err := hpke.NewDHKEMPrivateKey(scalar)
		if err != nil {
			return nil, err
		}
		return hpke.Open(private, hpke.HKDFSHA256(), hpke.AES256GCM(), []byte(label), wrapped)
	}
	return nil, errNotAddressed
}
