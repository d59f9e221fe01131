package sealed

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"filippo.io/age"
	"filippo.io/age/armor"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
)

const knownPassphrase = "correct horse battery staple"

func keyFor(passphrase config.Secret) Key {
	return Key{Passphrase: func() (config.Secret, error) { return passphrase, nil }}
}

func seal(t *testing.T, l Lock, plain string) []byte {
	t.Helper()
	var out bytes.Buffer
	w, err := Encrypt(&out, l)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(w, plain); err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func open(k Key, data []byte) (string, error) {
	r, err := Decrypt(bytes.NewReader(data), k)
	if err != nil {
		return "", err
	}
	plain, err := io.ReadAll(r)
	return string(plain), err
}

func TestDecrypt(t *testing.T) {
	//lint:ignore SA1019 Most users have this kind of key.
	mine, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	//lint:ignore SA1019 Most users have this kind of key.
	others, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	to := Lock{Recipients: []string{others.Recipient().String(), mine.Recipient().String()}}
	withPassphrase, withRecipients := seal(t, Lock{Passphrase: knownPassphrase, Work: 4}, "plain"), seal(t, to, "plain")
	flip := func(data []byte, at int) []byte {
		data = bytes.Clone(data)
		data[(at+len(data))%len(data)] ^= 1
		return data
	}
	armored := &bytes.Buffer{}
	a := armor.NewWriter(armored)
	if _, err := a.Write(withPassphrase); err != nil || a.Close() != nil {
		t.Fatal(err)
	}
	identity := Key{Identities: []config.Secret{config.Secret("# created\n" + mine.String())}}
	refused := errors.New("interrupted")
	cases := map[string]struct {
		reason string
		key    Key
		data   []byte
		want   error // nil means that it opens
	}{
		"Passphrase":        {"the right one", keyFor(knownPassphrase), withPassphrase, nil},
		"Armored":           {"as mail carries it", keyFor(knownPassphrase), armored.Bytes(), nil},
		"WrongPassphrase":   {"a slip", keyFor("correct horse battery stable"), withPassphrase, ErrWrongPassphrase},
		"NoPassphrase":      {"nobody to ask", Key{}, withPassphrase, &faults.Fault{}},
		"EmptyPassphrase":   {"just return", keyFor(""), withPassphrase, &faults.Fault{}},
		"PassphraseRefused": {"the person gave up", Key{Passphrase: func() (config.Secret, error) { return "", refused }}, withPassphrase, refused},
		"Recipient":         {"one of two", identity, withRecipients, nil},
		"WrongIdentity":     {"another key", Key{Identities: []config.Secret{config.Secret("AGE-SECRET-KEY-1")}}, withRecipients, &faults.Fault{}},
		"NotARecipient":     {"a passphrase does not open it", keyFor(knownPassphrase), withRecipients, ErrWrongIdentity},
		"IdentityForPhrase": {"a key does not open a passphrase", identity, withPassphrase, &faults.Fault{}},
		"HeaderChanged":     {"the header is protected", keyFor(knownPassphrase), flip(withPassphrase, 60), nil},
		"BodyChanged":       {"the body is protected", keyFor(knownPassphrase), flip(withPassphrase, -1), ErrDamaged},
		"Truncated":         {"the end is missing", keyFor(knownPassphrase), withPassphrase[:len(withPassphrase)-5], ErrDamaged},
		"Empty":             {"an empty file", keyFor(knownPassphrase), nil, ErrDamaged},
		"NoArchive":         {"a tar file that is not encrypted", keyFor(knownPassphrase), []byte("ca.crt"), ErrDamaged},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			got, err := open(c.key, c.data)
			if name == "HeaderChanged" {
				// Which error depends on which bit it was; it must be one.
				if err == nil {
					t.Error("a changed header opens")
				}
				return
			}
			var fault *faults.Fault
			if want := c.want; errors.As(want, &fault) {
				if !errors.As(err, &fault) || fault.What == "" || len(fault.Fixes) == 0 {
					t.Errorf("%s: Decrypt() = %v, want a fault with a fix", c.reason, err)
				}
			} else if !errors.Is(err, want) || want == nil && got != "plain" {
				t.Errorf("%s: Decrypt() = %q, %v, want %v", c.reason, got, err, want)
			}
			if err != nil && (strings.Contains(err.Error(), "correct horse") || strings.Contains(err.Error(), "SECRET-KEY-1Q")) {
				t.Errorf("the error tells a secret: %v", err)
			}
		})
	}
}

func TestEncryptRefuses(t *testing.T) {
	cases := map[string]struct {
		reason string
		lock   Lock
	}{
		"Short":     {"anyone can try passphrases on a file", Lock{Passphrase: "hunter2"}},
		"Empty":     {"none at all", Lock{}},
		"NoKey":     {"a name", Lock{Recipients: []string{"cp-2"}}},
		"Private":   {"the private key by mistake", Lock{Recipients: []string{"AGE-SECRET-KEY-1QQQQQQQQQQQQQQQQQQQQQQQQQQQ"}}},
		"Commented": {"a comment", Lock{Recipients: []string{"# age1"}}},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			_, err := Encrypt(io.Discard, c.lock)
			var fault *faults.Fault
			if !errors.As(err, &fault) || fault.Exit != faults.CodeUsage || len(fault.Fixes) == 0 {
				t.Fatalf("%s: Encrypt() = %v, want a fault of usage with a fix", c.reason, err)
			}
			if strings.Contains(err.Error(), "QQQQ") || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("the error tells a secret: %v", err)
			}
		})
	}
}

// TestWithKey: the new key opens the archive, and so does that of the recipient.
func TestWithKey(t *testing.T) {
	//lint:ignore SA1019 Most users have this kind of key.
	old, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	pq, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	for name, l := range map[string]Lock{
		"Recipient": {Recipients: []string{old.Recipient().String()}}, "PostQuantum": {Recipients: []string{pq.Recipient().String()}},
		"Passphrase": {Passphrase: knownPassphrase, Work: 4},
	} {
		with, key, err := l.WithKey()
		if err != nil {
			t.Fatal(err)
		}
		data := seal(t, with, "plain")
		if got, err := open(key, data); err != nil || got != "plain" {
			t.Errorf("%s: %q, %v", name, got, err)
		}
		owner := Key{Identities: []config.Secret{config.Secret(old.String() + "\n" + pq.String())}}
		if got, err := open(owner, data); name != "Passphrase" && (err != nil || got != "plain") {
			t.Errorf("%s: its owner reads %q, %v", name, got, err)
		}
	}
}
