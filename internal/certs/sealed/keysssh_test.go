package sealed

import (
	"crypto/ed25519"
	stdpem "encoding/pem"
	"errors"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
)

// An archive may be for the ssh key that a machine has anyway.
func TestSSHKeys(t *testing.T) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	sshPublic, err := ssh.NewPublicKey(public)
	if err != nil {
		t.Fatal(err)
	}
	usable, err := ssh.MarshalPrivateKey(private, "")
	if err != nil {
		t.Fatal(err)
	}
	locked, err := ssh.MarshalPrivateKeyWithPassphrase(private, "", []byte("secret"))
	if err != nil {
		t.Fatal(err)
	}
	archive := seal(t, Lock{Recipients: []string{string(ssh.MarshalAuthorizedKey(sshPublic))}}, "plain")
	if got, err := open(Key{Identities: []config.Secret{config.Secret(stdpem.EncodeToMemory(usable))}}, archive); err != nil || got != "plain" {
		t.Errorf("Decrypt() = %q, %v", got, err)
	}
	var fault *faults.Fault
	if _, err := open(Key{Identities: []config.Secret{config.Secret(stdpem.EncodeToMemory(locked))}}, archive); !errors.As(err, &fault) || len(fault.Fixes) == 0 {
		t.Errorf("an ssh key with a passphrase: %v, want a fault", err)
	}
	if _, err := Encrypt(nil, Lock{Recipients: []string{"ssh-dss AAAA"}}); !errors.As(err, &fault) {
		t.Errorf("a kind of key that is not supported: %v, want a fault", err)
	}
}
