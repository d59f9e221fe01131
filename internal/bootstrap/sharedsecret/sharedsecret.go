// Package sharedsecret is one secret with which all nodes of a cluster join. What
// kubeadm needs for a join is derived from it: a bootstrap token and a certificate
// key. So the cluster has the same objects as without it, and nodes can also join
// with the derived values.
//
// The derivation must never change, or the secrets of existing clusters stop
// working:
//
//	master = scrypt(secret, salt "hactl.io/shared-secret/v1", N=32768, r=8, p=1, 32 bytes)
//	HKDF-SHA256(master, no salt, info "certificate-key", 32 bytes): the certificate key
//	HKDF-SHA256(master, no salt, info "bootstrap-token", 32 bytes): as a big-endian
//	  number modulo 36^22, written with 22 digits 0-9a-z; the first 6 are the ID of the
//	  token, the others its secret
//
// Everybody may read ConfigMap cluster-info, which is signed with the token. So a
// weak secret can be guessed without asking the cluster, and is refused.
package sharedsecret

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base32"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strings"
	"sync"

	"golang.org/x/crypto/scrypt"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
)

const (
	salt     = "hactl.io/shared-secret/v1"
	size     = 32
	idLength = 6
	length   = 22 // of a token without its dot

	// prefix begins a secret with the hash of the CA, as in K3s
	// (pkg/clientaccess/token.go, v1.34).
	prefix = "K10"
	// user is the user in such a secret. In K3s, it is the name for joining servers.
	user = "server:"

	generate = "hactl token generate --shared >secret"
)

// Secret is a shared secret with what is derived from it.
type Secret struct {
	// Token is a bootstrap token.
	Token config.Secret
	// CertificateKey opens the uploaded certificates. It is empty for a secret with
	// which only workers can join.
	CertificateKey config.Secret
	// CADigest is the hash of the CA that the secret names, see Digest. It may be empty.
	CADigest string

	value config.Secret
	raw   config.Secret // the undecoded file, if that differs from its text
}

// Generate returns a new secret with 256 random bits.
func Generate() config.Secret {
	for {
		var random [size]byte
		// rand.Read never returns an error (crypto/rand, since Go 1.24).
		_, _ = rand.Read(random[:])
		text := strings.ToLower(base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(random[:]))
		if estimate(text) >= enough {
			return config.Secret(text)
		}
	}
}

// Parse reads a secret in one of these forms, and derives its values:
//
//	SECRET
//	K10<hash of the CA>::server:SECRET
//	K10<hash of the CA>::<bootstrap token>    only workers can join with it
//
// The text may be the undecoded content of a file. The error is a *faults.Fault,
// which does not quote the secret.
func Parse(text config.Secret) (*Secret, error) {
	if textfile.IsPlain([]byte(text)) {
		return parse(text)
	}
	decoded := strings.TrimSpace(textfile.Line([]byte(text)))
	s, err := parse(config.Secret(decoded))
	if raw := strings.TrimSpace(text.Reveal()); err == nil && raw != decoded && s.CADigest == "" {
		s.raw = config.Secret(raw)
	}
	return s, err
}

// Undecoded returns the secret that the raw bytes of its file give, including a byte
// order mark. An existing cluster may use that one. It is nil for a plain file.
func (s *Secret) Undecoded() *Secret {
	raw := &Secret{value: s.raw}
	if s.raw == "" || raw.derive() != nil {
		return nil
	}
	return raw
}

func parse(text config.Secret) (*Secret, error) {
	s := &Secret{value: text}
	if rest, ok := strings.CutPrefix(text.Reveal(), prefix); ok {
		digest, rest, complete := strings.Cut(rest, "::")
		if !digestShape().MatchString(digest) {
			return nil, malformed(fmt.Errorf("after K10, it must have 64 hexadecimal digits, the hash of the CA, and this one has %d characters", len(digest)))
		}
		s.CADigest = strings.ToLower(digest)
		if _, _, ok := config.SplitToken(config.Secret(rest)); ok {
			s.Token = config.Secret(rest)
			return s, nil
		}
		value, ok := strings.CutPrefix(rest, user)
		if !complete || !ok || value == "" {
			return nil, malformed(errors.New("after the hash of the CA, the part ::server:SECRET or ::TOKEN is missing"))
		}
		s.value = config.Secret(value)
	}
	if _, _, ok := config.SplitToken(s.value); ok {
		return nil, faults.CodeUsage.Fault("the shared secret is a bootstrap token", errors.New("a token alone does not identify the cluster's CA, and cannot open its certificates"),
			"to join with this token: --token-file and --discovery-token-ca-cert-hash",
			"to make a shared secret: "+generate)
	}
	return s, s.derive()
}

func malformed(why error) error {
	return faults.CodeUsage.Fault("the shared secret begins with K10 and is not complete", why,
		"copy it again; on a control-plane node, this prints it: hactl token show --shared --shared-secret-file FILE")
}

func (s *Secret) derive() error {
	master, err := scrypt.Key([]byte(s.value.Reveal()), []byte(salt), 1<<15, 8, 1, size)
	if err != nil {
		return fmt.Errorf("derive from the shared secret: %w", err)
	}
	key, err := hkdf.Key(sha256.New, master, nil, "certificate-key", size)
	if err != nil {
		return fmt.Errorf("derive the certificate key: %w", err)
	}
	random, err := hkdf.Key(sha256.New, master, nil, "bootstrap-token", size)
	if err != nil {
		return fmt.Errorf("derive the bootstrap token: %w", err)
	}
	number := new(big.Int).SetBytes(random)
	number.Mod(number, new(big.Int).Exp(big.NewInt(36), big.NewInt(length), nil))
	token := fmt.Sprintf("%0*s", length, number.Text(36))
	s.CertificateKey = config.Secret(hex.EncodeToString(key))
	s.Token = config.Secret(token[:idLength] + "." + token[idLength:])
	return nil
}

// ForCluster returns a *faults.Fault if a cluster must not be given this secret: it
// names a CA, or is weak and weak secrets are not allowed.
func (s *Secret) ForCluster(allowWeak bool) error {
	if s.CADigest != "" {
		return faults.CodeUsage.Fault("the shared secret names the CA of a cluster", nil,
			"use only the part after ::server:",
			"or make another one: "+generate)
	}
	if allowWeak || estimate(s.value.Reveal()) >= enough {
		return nil
	}
	return faults.CodeUsage.Fault("the shared secret is too easy to guess", fmt.Errorf("anyone who reaches an API server can try secrets without being noticed, and with the right one control the cluster; a secret needs %d random bits", enough),
		"make a strong one: "+generate,
		"or, for a cluster in a closed network: --allow-weak-shared-secret")
}

// Join sets in the configuration how to find the cluster and, for a control plane,
// how to open its certificates.
func (s *Secret) Join(j *config.JoinNode) error {
	d := &j.Discovery
	if d.Token == nil {
		d.Token = &config.TokenDiscovery{}
	}
	if d.File != nil || d.Token.Token != "" || d.TLSBootstrapToken != "" || j.ControlPlane != nil && j.ControlPlane.CertificateKey != "" {
		return faults.CodeUsage.Fault("the shared secret cannot be used together with a token, a certificate key or a discovery file", nil,
			"leave out either the shared secret or the others")
	}
	d.Token.Token, d.Token.Shared, d.Token.CADigest = s.Token, true, s.CADigest
	if j.ControlPlane == nil {
		return nil
	}
	if s.CertificateKey == "" {
		return faults.CodeUsage.Fault("only workers can join with this shared secret", errors.New("it is derived from the cluster's shared secret, and does not open the certificates"),
			"leave out --control-plane",
			"or use the secret that the cluster was created with")
	}
	j.ControlPlane.CertificateKey = s.CertificateKey
	return nil
}

// ForServers returns the secret with the hash of the CA, ForWorkers the secret with
// which only workers can join.
func (s *Secret) ForServers(ca *x509.Certificate) config.Secret {
	return config.Secret(prefix + Digest(ca) + "::" + user + s.value.Reveal())
}

// ForWorkers is described at ForServers.
func (s *Secret) ForWorkers(ca *x509.Certificate) config.Secret {
	return config.Secret(prefix + Digest(ca) + "::" + s.Token.Reveal())
}

// Digest returns the SHA-256 of a CA's certificate in PEM, in hexadecimal: what
// sha256sum prints for a ca.crt with only this certificate.
func Digest(ca *x509.Certificate) string {
	return hash(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Raw}))
}

// WithDigest returns the CAs of a bundle that a digest names. It may be the one of
// the whole bundle or, as K3s has it for the root of a bundle, of the certificate
// in DER.
func WithDigest(digest string, bundle []byte, cas []*x509.Certificate) []*x509.Certificate {
	if hash(bundle) == digest {
		return cas
	}
	return slices.DeleteFunc(slices.Clone(cas), func(ca *x509.Certificate) bool {
		return digest != Digest(ca) && digest != hash(ca.Raw)
	})
}

func hash(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

var digestShape = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[0-9A-Fa-f]{64}$`) })
