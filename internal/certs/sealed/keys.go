package sealed

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"filippo.io/age"
	"filippo.io/age/agessh"
	"golang.org/x/crypto/ssh"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
)

// parseRecipient reads one public key. The error is a *faults.Fault.
func parseRecipient(text string) (age.Recipient, error) {
	if strings.HasPrefix(text, "ssh-") {
		//lint:ignore SA1019 Users have X25519 and SSH keys, and those must keep working.
		r, err := agessh.ParseRecipient(text)
		if err != nil {
			return nil, faults.CodeUsage.Fault(fmt.Sprintf("%q is not a usable ssh public key", shorten(text)), err,
				"give the whole line of the .pub file of an ssh-ed25519 or ssh-rsa key")
		}
		return r, nil
	}
	//lint:ignore SA1019 Users have X25519 and SSH keys, and those must keep working.
	parsed, err := age.ParseRecipients(strings.NewReader(text))
	if err != nil || len(parsed) != 1 {
		return nil, faults.CodeUsage.Fault(fmt.Sprintf("%q is not a recipient", shorten(text)), nil,
			"give the public key that age-keygen prints, which begins with age1, or an ssh public key")
	}
	return parsed[0], nil
}

func isPostQuantum(recipient string) bool { return strings.HasPrefix(recipient, "age1pq1") }

// CheckKinds returns a *faults.Fault if some of the public keys resist quantum computers and others do not. Age refuses
// that, because the weaker key would open the archive, too.
func CheckKinds(recipients []string) error {
	isOtherKind := func(r string) bool { return isPostQuantum(r) != isPostQuantum(recipients[0]) }
	if !slices.ContainsFunc(recipients, isOtherKind) {
		return nil
	}
	return faults.CodeUsage.Fault("post-quantum keys (age1pq1…) cannot be mixed with other age keys or SSH keys", nil,
		"name only keys of one kind; age-keygen -pq makes a post-quantum one")
}

// newIdentity generates a private key and its recipient. Recipients that resist quantum
// computers cannot be mixed with others, so it is of the same kind as the given one.
func newIdentity(like string) (identity config.Secret, recipient string, err error) {
	if isPostQuantum(like) {
		i, err := age.GenerateHybridIdentity()
		if err != nil {
			return "", "", err
		}
		return config.Secret(i.String()), i.Recipient().String(), nil
	}
	//lint:ignore SA1019 Users have X25519 and SSH keys, and those must keep working.
	i, err := age.GenerateX25519Identity()
	if err != nil {
		return "", "", err
	}
	return config.Secret(i.String()), i.Recipient().String(), nil
}

// parseIdentities reads a file with private keys. The error is a
// *faults.Fault that does not quote the file.
func parseIdentities(file config.Secret) ([]age.Identity, error) {
	var text strings.Builder
	for line := range strings.Lines(textfile.Line([]byte(file))) {
		text.WriteString(strings.TrimSpace(line) + "\n")
	}
	file = config.Secret(text.String())
	if identity := parseFileKey(file); identity != nil {
		return []age.Identity{identity}, nil
	}
	if strings.HasPrefix(strings.TrimSpace(file.Reveal()), "-----BEGIN") {
		return parseSSH(file)
	}
	parsed, err := age.ParseIdentities(strings.NewReader(file.Reveal()))
	if err != nil {
		return nil, faults.CodeUsage.Fault("a key file holds neither an age nor an ssh private key", nil,
			"give a file that age-keygen wrote, with a line that begins with AGE-SECRET-KEY-, or an ssh private key")
	}
	return parsed, nil
}

// RecipientOf returns the public key of the first private key in a file, "" if that has none.
func RecipientOf(file config.Secret) string {
	if signer, err := ssh.ParsePrivateKey([]byte(file.Reveal())); err == nil {
		return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(signer.PublicKey())))
	}
	list, _ := parseIdentities(file)
	for _, identity := range list {
		switch i := identity.(type) {
		case *age.X25519Identity:
			return i.Recipient().String()
		case *age.HybridIdentity:
			return i.Recipient().String()
		}
	}
	return ""
}

// parseSSH reads an ssh private key without a passphrase.
func parseSSH(file config.Secret) ([]age.Identity, error) {
	identity, err := agessh.ParseIdentity([]byte(file.Reveal()))
	var locked *ssh.PassphraseMissingError
	switch {
	case errors.As(err, &locked):
		return nil, faults.CodeUsage.Fault("the ssh key has a passphrase, which hactl does not support", nil,
			"decrypt the archive with age, or export it for a key of age-keygen")
	case err != nil:
		return nil, faults.CodeUsage.Fault("a key file does not hold a usable ssh private key", err, "give an ed25519 or RSA key")
	}
	return []age.Identity{identity}, nil
}

// shorten truncates a text for a message, because it may be a private key that was
// given by mistake.
func shorten(text string) string {
	if len(text) <= 8 {
		return text
	}
	return text[:8] + "…"
}
