// Package sealed encrypts and decrypts archives in the age format
// (https://age-encryption.org/v1), with a passphrase or for public keys. It streams,
// so that an archive may be larger than the memory.
package sealed

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
)

const (
	// MinPassphrase is the minimum length of a passphrase in characters. An
	// archive holds the keys to the cluster, and anyone who has the file can
	// try passphrases without limit.
	MinPassphrase = 12
	// maxWork is the highest accepted work factor of a passphrase, as a power
	// of two. At 20, deriving the key takes 1 GiB of memory. age writes 18.
	maxWork = 20
)

var (
	// ErrWrongPassphrase says that the passphrase does not open the archive.
	ErrWrongPassphrase = errors.New("the passphrase does not open the archive")
	// ErrWrongIdentity says that none of the keys opens the archive.
	ErrWrongIdentity = errors.New("the archive was encrypted for other recipients")
	// ErrDamaged says that a file is not an archive, or was changed after it was
	// written.
	ErrDamaged = errors.New("this is not an archive that hactl wrote, or it was changed")
)

// Lock says who can open an archive: anyone with the passphrase, or the
// private key of one of the recipients. One of the two is set.
type Lock struct {
	Passphrase config.Secret
	// Recipients are public keys of age ("age1…").
	Recipients []string
	// Work is the work factor of a passphrase; zero means age's default.
	Work int
}

// Key opens an archive.
type Key struct {
	// Passphrase returns the passphrase. It is called only if the archive
	// needs one. Nil means that none is available.
	Passphrase func() (config.Secret, error)
	// Identities are the contents of age key files.
	Identities []config.Secret
	// Encrypted says that the user expects an encrypted archive, as Identities do.
	Encrypted bool
}

// WithKey returns a lock that the returned key opens, too. For recipients, that key is new
// and only in memory.
func (l Lock) WithKey() (Lock, Key, error) {
	if len(l.Recipients) == 0 {
		return l, Key{Passphrase: func() (config.Secret, error) { return l.Passphrase, nil }}, nil
	}
	identity, recipient, err := newIdentity(l.Recipients[0])
	l.Recipients = append(slices.Clone(l.Recipients), recipient)
	return l, Key{Identities: []config.Secret{identity}}, err
}

func (l Lock) recipients() ([]age.Recipient, error) {
	if len(l.Recipients) == 0 {
		text := passphraseText(l.Passphrase)
		if n := len([]rune(text)); n < MinPassphrase {
			return nil, faults.CodeUsage.Fault(fmt.Sprintf("the passphrase has %d characters, but at least %d are required: the archive holds the keys to the cluster", n, MinPassphrase), nil,
				"generate one: (umask 077; head -c 24 /dev/urandom | base64 > passphrase), then: --passphrase-file passphrase")
		}
		r, err := age.NewScryptRecipient(text)
		if err == nil && l.Work > 0 {
			r.SetWorkFactor(l.Work)
		}
		return []age.Recipient{r}, err
	}
	var list []age.Recipient
	for _, text := range l.Recipients {
		r, err := parseRecipient(text)
		if err != nil {
			return nil, err
		}
		list = append(list, r)
	}
	return list, CheckKinds(l.Recipients)
}

// Encrypt returns a writer that encrypts to w. The archive is complete only after
// Close. The error is a *faults.Fault if the lock cannot be used.
func Encrypt(w io.Writer, l Lock) (io.WriteCloser, error) {
	recipients, err := l.recipients()
	if err != nil {
		return nil, err
	}
	out, err := age.Encrypt(w, recipients...)
	if err != nil {
		return nil, faults.CodeUsage.Fault("the archive cannot be encrypted for these recipients", err)
	}
	return out, nil
}

// Decrypt returns a reader of what Encrypt encrypted. Only a read to the end shows that
// the archive is complete. The errors wrap ErrWrongPassphrase, ErrWrongIdentity or
// ErrDamaged, or are a *faults.Fault.
func Decrypt(r io.Reader, k Key) (io.Reader, error) {
	identities, err := k.identities()
	if err != nil {
		return nil, err
	}
	asked := &passphrase{ask: k.Passphrase}
	in := bufio.NewReader(r)
	r = in
	if head, _ := in.Peek(len(armor.Header)); string(head) == armor.Header {
		r = armor.NewReader(in)
	}
	plain, err := age.Decrypt(r, append(identities, asked)...)
	var none *age.NoIdentityMatchError
	switch {
	case asked.err != nil:
		return nil, asked.err
	case errors.As(err, &none) && slices.Contains(none.StanzaTypes, "scrypt"):
		return nil, ErrWrongPassphrase
	case errors.As(err, &none):
		return nil, ErrWrongIdentity
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return damaged{plain}, nil
}

// Explain returns the fault of an archive that Decrypt or a check of its content refused,
// and any other error unchanged. Again says how to get a good archive.
func Explain(file string, err error, again string) error {
	f := &faults.Fault{What: file + " cannot be opened", Why: err}
	switch {
	case errors.Is(err, ErrWrongPassphrase):
		f.Fixes = faults.Words("try again: spaces count, and upper and lower case differ")
	case errors.Is(err, ErrWrongIdentity):
		f.Fixes = faults.Words("give the private key of one of its recipients: --identity FILE")
	case errors.Is(err, ErrDamaged):
		f.Fixes = faults.Words(again)
		f.Exit = faults.CodeUnsafe
	default:
		return err
	}
	return f
}

// damaged is a reader whose errors wrap ErrDamaged.
type damaged struct{ io.Reader }

func (d damaged) Read(p []byte) (int, error) {
	n, err := d.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return n, err
}

func (k Key) identities() ([]age.Identity, error) {
	var list []age.Identity
	for _, file := range k.Identities {
		parsed, err := parseIdentities(file)
		if err != nil {
			return nil, err
		}
		list = append(list, parsed...)
	}
	return list, nil
}

// passphrase is an age.Identity that asks for the passphrase only if the archive
// needs it.
type passphrase struct {
	ask func() (config.Secret, error)
	err error
}

// Unwrap implements age.Identity.
func (p *passphrase) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	if len(stanzas) != 1 || stanzas[0].Type != "scrypt" {
		return nil, age.ErrIncorrectIdentity
	}
	if p.ask == nil {
		p.err = faults.CodeUsage.Fault("the archive needs a passphrase, but none was given", nil,
			"run the command on a terminal, to be asked for it",
			"or read it from a file: --passphrase-file FILE")
		return nil, age.ErrIncorrectIdentity
	}
	secret, err := p.ask()
	if err == nil && secret == "" {
		err = faults.CodeUsage.Fault("the passphrase is empty", nil, "give the one that the archive was written with")
	}
	if err != nil {
		p.err = err
		return nil, age.ErrIncorrectIdentity
	}
	return unwrapWith(secret, stanzas)
}
