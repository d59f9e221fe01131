// Package keypair reads certificates with their keys and judges them: whether a CA
// may sign, whether a certificate has the wanted properties, and whether the keys
// of service accounts belong together. The caller decides where files come from
// and what a problem means. The package writes nothing.
package keypair

import (
	"cmp"
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"k8s.io/client-go/tools/clientcmd/api"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
)

// Read returns the content of a file, nil if it does not exist.
type Read func(file string) ([]byte, error)

// From returns a Read for the files of a machine, by their paths.
func From(ctx context.Context, files host.Files) Read {
	return func(file string) ([]byte, error) {
		data, err := files.ReadFile(ctx, file)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil, nil
		case errors.Is(err, syscall.EISDIR) && path.Base(file) == "super-admin.conf":
			return nil, nil // only one control plane has the file; on the others, a pod that mounts it makes a directory
		case err != nil:
			return nil, fmt.Errorf("read %s: %w", file, err)
		case data == nil:
			return []byte{}, nil // it exists and is empty
		}
		return data, nil
	}
}

// Files names a certificate and its key as Read knows them; either may be "".
// CN is the common name that kubeadm and hactl give to a CA in these files.
type Files struct{ Cert, Key, CN string }

// Leaf is a certificate that each control-plane node makes for itself, so it
// is never copied from another one.
type Leaf struct {
	Name      string // the item, as kubeadm's `certs renew` calls it
	Base      string // the files below the certificates directory, without ".crt" and ".key"
	Authority string // the files of the CA that signs it, in the same form
	Want      certs.Leaf
}

// Files returns the files of the leaf below the certificates directory.
func (l Leaf) Files() Files { return Pair(l.Base) }

// Pair returns the files with the same base.
func Pair(base string) Files { return Files{Cert: base + ".crt", Key: base + ".key"} }

// Problem is one thing that is wrong with a file.
type Problem struct {
	File string
	Err  error
	// Fix is how to correct it, "" if that depends on where the file comes from.
	Fix string

	unread bool
}

func (p *Problem) Error() string { return p.File + ": " + p.Err.Error() }

// Unwrap returns Err.
func (p *Problem) Unwrap() error { return p.Err }

// Problems lists what is wrong with a pair. Compare its length, not nil.
type Problems []*Problem

func (p *Problems) add(file string, err error) { *p = append(*p, &Problem{File: file, Err: err}) }

func (p Problems) Error() string {
	texts := make([]string, 0, len(p))
	for _, x := range p {
		texts = append(texts, x.Error())
	}
	return strings.Join(texts, "; ")
}

// Unwrap returns the problems.
func (p Problems) Unwrap() []error {
	list := make([]error, 0, len(p))
	for _, x := range p {
		list = append(list, x)
	}
	return list
}

// Fixes returns the fixes of the problems, and other for those without a fix.
func (p Problems) Fixes(other string) (fixes []string) {
	for _, x := range p {
		if fix := cmp.Or(x.Fix, other); !slices.Contains(fixes, fix) {
			fixes = append(fixes, fix)
		}
	}
	return fixes
}

// Unread returns the first error of Read, nil if all files were read.
func (p Problems) Unread() error {
	for _, x := range p {
		if x.unread {
			return x.Err
		}
	}
	return nil
}

// UnreadableError says that a file cannot be decoded.
type UnreadableError struct {
	Kind string // "certificate", "private key" or "public key"
	Err  error
}

func (e *UnreadableError) Error() string {
	if errors.Is(e.Err, certs.ErrEncryptedKey) {
		return e.Err.Error()
	}
	return "it does not contain a " + e.Kind + ": " + e.Err.Error()
}

// Unwrap returns the error of the decoder.
func (e *UnreadableError) Unwrap() error { return e.Err }

// decode reads and decodes a file. The value is zero if the file does not exist.
func decode[T any](p *Problems, read Read, file, kind string, parse func([]byte) (T, error)) (value T) {
	if file == "" {
		return value
	}
	data, err := read(file)
	if err != nil {
		*p = append(*p, &Problem{File: file, Err: err, unread: true})
	}
	if err != nil || data == nil {
		return value
	}
	if value, err = parse(data); err != nil {
		problem := &Problem{File: file, Err: &UnreadableError{Kind: kind, Err: err}}
		if errors.Is(err, certs.ErrEncryptedKey) && file != UserFiles().Key {
			// With the same file for both, a mistyped passphrase may leave it empty.
			problem.Fix = fmt.Sprintf("decrypt it: openssl pkey -in %s -out %[1]s.plain && mv %[1]s.plain %[1]s", file)
		}
		*p = append(*p, problem)
	}
	return value
}

// Load reads a certificate, with the certificates that follow it as its chain, and
// its key. A file that does not exist leaves nil. The problems are
// *UnreadableError and errors of read.
func Load(read Read, f Files) (pair certs.Pair, problems Problems) {
	if f.Cert == f.Key {
		read = readOnce(read, f.Cert)
	}
	parse := func(data []byte) ([]*x509.Certificate, error) {
		pair.KeyInCert = certs.HoldsKey(data)
		return certs.ParseCerts(data)
	}
	if list := decode(&problems, read, f.Cert, "certificate", parse); len(list) > 0 {
		pair.Cert, pair.Chain = list[0], list[1:]
	}
	pair.Key = decode(&problems, read, f.Key, "private key", certs.ParseKey)
	return pair, problems
}

// readOnce returns a Read that always gives the same content, that of file. A kubelet
// may replace the file with its certificate and key between two reads.
func readOnce(read Read, file string) Read {
	content := sync.OnceValues(func() ([]byte, error) { return read(file) })
	return func(string) ([]byte, error) { return content() }
}

// UserFiles names the client certificate and the key of a kubeconfig in problems.
func UserFiles() Files { return Files{Cert: "client certificate", Key: "client key"} }

// OfUser loads the client certificate and the key of a kubeconfig in directory
// dir, from the kubeconfig or the files that it names.
func OfUser(ctx context.Context, files host.Files, dir string, user *api.AuthInfo) (certs.Pair, Problems) {
	read := func(name string) ([]byte, error) {
		if name == UserFiles().Key {
			return nodefiles.Content(ctx, files, dir, user.ClientKeyData, user.ClientKey)
		}
		return nodefiles.Content(ctx, files, dir, user.ClientCertificateData, user.ClientCertificate)
	}
	if user.ClientCertificate == user.ClientKey && len(user.ClientCertificateData)+len(user.ClientKeyData) == 0 {
		return Load(readOnce(read, UserFiles().Cert), UserFiles())
	}
	return Load(read, UserFiles())
}

// NewKey returns a new private key and its PEM encoding.
func NewKey(ctx context.Context, keys *certs.KeyPool, algorithm certs.Algorithm) (crypto.Signer, []byte, error) {
	key, err := keys.Take(ctx, algorithm)
	if err != nil {
		return nil, nil, fmt.Errorf("generate a private key: %w", err)
	}
	data, err := certs.EncodeKey(key)
	return key, data, err
}

// Authority judges a loaded CA that issues the leaves, and in any case what the CA
// of that common name issues in every cluster. If its common name is that of one of
// the others, the files were probably swapped, which leaves each pair intact.
func Authority(pair certs.Pair, f Files, others []Files, now time.Time, leaves ...certs.Leaf) Problems {
	problems := assign(f, certs.VerifyAuthority(pair, now, append(issues(f.CN), leaves...)...))
	cn := pair.Cert.Subject.CommonName
	for _, other := range others {
		if other.CN != "" && cn == other.CN && cn != f.CN && f.CN != "" {
			problems.add(f.Cert, fmt.Errorf("this is the CA %q, which belongs in %s", cn, other.Cert))
		}
	}
	return problems
}

// issues returns the usages of the certificates that a CA of kubeadm and hactl
// issues in every cluster, as leaves without names.
func issues(cn string) []certs.Leaf {
	client, server := x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth
	switch cn {
	case "kubernetes", "etcd-ca":
		return []certs.Leaf{{Usages: []x509.ExtKeyUsage{server, client}}}
	case "front-proxy-ca":
		return []certs.Leaf{{Usages: []x509.ExtKeyUsage{client}}}
	}
	return nil
}

// Warnings returns what should be changed about a CA without problems that issues
// the leaves. See certs.AuthorityWarnings.
func Warnings(pair certs.Pair, f Files, now time.Time, leaves ...certs.Leaf) Problems {
	return assign(f, certs.AuthorityWarnings(pair, now, leaves...))
}

// Issued judges a loaded certificate. One of cas must have signed it. Without cas,
// the issuer is not judged.
func Issued(pair certs.Pair, f Files, cas []*x509.Certificate, want certs.Leaf, now time.Time) Problems {
	if len(cas) == 0 {
		cas = []*x509.Certificate{pair.Cert}
	}
	var found Problems
	for i, ca := range cas {
		problems := assign(f, certs.Verify(pair, ca, want, now))
		if len(problems) == 0 {
			return nil
		}
		if i == 0 || !problems.Stranger() { // the CA that signed it says more
			found = problems
		}
	}
	return found
}

// Served judges the certificate of a server and the CAs that it sent, as its clients
// do, but for its names. One of cas must have signed it. The problems are in file.
func Served(file string, leaf *x509.Certificate, sent, cas []*x509.Certificate, now time.Time) (found Problems) {
	server := certs.Leaf{AnyCommonName: true, Usages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
	for i, ca := range cas {
		problems := assign(Files{Cert: file}, certs.Verify(certs.Pair{Cert: leaf, Chain: sent}, ca, server, now))
		if !problems.Stranger() {
			problems = append(problems, Authority(certs.Pair{Cert: ca}, Files{Cert: fmt.Sprintf("the CA %q", ca.Subject.CommonName)}, nil, now, server)...)
		}
		if len(problems) == 0 {
			return nil
		}
		if i == 0 || !problems.Stranger() {
			found = problems
		}
	}
	return found
}

// Stranger says that a CA other than the expected one signed a certificate.
func (p Problems) Stranger() bool {
	var issuer *certs.IssuerError
	return errors.As(p, &issuer) && issuer.Stranger()
}

// assign attributes each problem to a file.
func assign(f Files, found certs.Problems) (problems Problems) {
	for _, err := range found {
		p := &Problem{File: f.Cert, Err: err}
		var position *certs.KeyPositionError
		var usage *certs.AuthorityUsageError
		var constraint *certs.ConstraintError
		switch {
		case errors.As(err, &position):
			p.File, p.Err = f.Key, fmt.Errorf("it belongs to certificate %d of %s, not to the first%w", position.Position, f.Cert, silent{err})
			p.Fix = fmt.Sprintf("put certificate %d first in %s", position.Position, f.Cert)
		case errors.Is(err, certs.ErrKeyMismatch):
			p.File, p.Err = f.Key, fmt.Errorf("it is not the private key of %s%w", f.Cert, silent{err})
		case errors.Is(err, certs.ErrKeyInCert):
			p.Fix = "leave only the certificates in " + f.Cert + ": move its private key to a file that only root can read"
			if f.Key != "" {
				p.Fix = "leave only the certificates in " + f.Cert + ": the private key belongs in " + f.Key
			}
		case errors.As(err, &usage), errors.As(err, &constraint):
			p.Fix = "use a CA without this restriction, or let hactl make one: it does if there is none"
		}
		problems = append(problems, p)
	}
	return problems
}

// silent wraps an error that the text of another one already expresses.
type silent struct{ error }

func (silent) Error() string { return "" }

func (s silent) Unwrap() error { return s.error }

// Account is the key pair of service accounts. After a rotation, Public also
// holds older keys.
type Account struct {
	Key    crypto.Signer
	Public []crypto.PublicKey
}

// LoadAccount reads the keys of service accounts and judges whether they belong
// together. A file that does not exist leaves nil.
func LoadAccount(read Read, key, public string) (a Account, problems Problems) {
	a.Public = decode(&problems, read, public, "public key", certs.ParsePublicKeys)
	a.Key = decode(&problems, read, key, "private key", certs.ParseKey)
	if a.Key != nil && a.Public != nil && !slices.ContainsFunc(a.Public, func(k crypto.PublicKey) bool { return certs.SamePublicKey(k, a.Key.Public()) }) {
		problems.add(public, fmt.Errorf("it is not the public key of %s", key))
	}
	return a, problems
}
