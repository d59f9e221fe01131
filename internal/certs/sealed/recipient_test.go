package sealed

import (
	"bytes"
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/hactl/hactl/config"
)

func TestEachKeyOpensWhatIsEncryptedForItsRecipient(t *testing.T) {
	block, sshErr := ssh.MarshalPrivateKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), "")
	classic, _, classicErr := newIdentity("age1")
	hybrid, _, hybridErr := newIdentity("age1pq1")
	if err := errors.Join(sshErr, classicErr, hybridErr); err != nil {
		t.Fatal(err)
	}
	for name, key := range map[string]config.Secret{"SSH": config.Secret(pem.EncodeToMemory(block)), "Age": classic, "Hybrid": hybrid} {
		var file bytes.Buffer
		w, err := Encrypt(&file, Lock{Recipients: []string{RecipientOf(key)}})
		if err == nil {
			err = w.Close()
		}
		if err == nil {
			_, err = Decrypt(&file, Key{Identities: []config.Secret{key}})
		}
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
