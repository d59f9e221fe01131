package sealed

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"

	"github.com/hactl/hactl/config"
)

const (
	// fileKeyPrefix begins an identity that has only the key of one archive, in hexadecimal.
	fileKeyPrefix = "HACTL-FILE-KEY-"
	// fileKeySize is in bytes (https://age-encryption.org/v1, "File key").
	fileKeySize = 16
)

// FileKey returns an identity that opens only the archive that begins with r, for a machine that must
// not learn k's identities. It returns the same errors as Decrypt.
func (k Key) FileKey(r io.Reader) (config.Secret, error) {
	identities, err := k.identities()
	if err != nil {
		return "", err
	}
	header, err := age.ExtractHeader(r)
	if err != nil {
		return "", ErrDamaged // the cause would quote the file
	}
	key, err := age.DecryptHeader(header, identities...)
	if _, none := errors.AsType[*age.NoIdentityMatchError](err); none {
		return "", ErrWrongIdentity
	}
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return config.Secret(fileKeyPrefix + hex.EncodeToString(key) + "\n"), nil
}

// parseFileKey returns the identity that FileKey has written, nil for any other text.
func parseFileKey(text config.Secret) age.Identity {
	digits, found := strings.CutPrefix(strings.TrimSpace(text.Reveal()), fileKeyPrefix)
	key, err := hex.DecodeString(digits)
	if !found || err != nil || len(key) != fileKeySize {
		return nil
	}
	return age.NewInjectedFileKeyIdentity(key)
}
