package sealed

import (
	"encoding/binary"
	"errors"
	"runtime"
	"slices"
	"strings"
	"unicode/utf16"

	"filippo.io/age"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
)

// passphraseText returns a passphrase as its owner sees it. The secret may be the
// undecoded content of a file.
func passphraseText(secret config.Secret) string {
	if raw := []byte(secret); !textfile.IsPlain(raw) {
		return textfile.Line(raw)
	}
	return secret.Reveal()
}

// readings returns the byte strings that an archive with this passphrase may be
// encrypted with, the likeliest first. Existing archives may use the undecoded bytes
// of a file. That file may be lost, so the forms of Windows tools are included.
func readings(secret config.Secret) []string {
	text, raw := passphraseText(secret), secret.Reveal()
	var powerShell []byte
	for _, unit := range utf16.Encode([]rune(textfile.BOM + text + "\r\n")) {
		powerShell = binary.LittleEndian.AppendUint16(powerShell, unit)
	}
	var list []string
	for _, r := range []string{text, strings.TrimRight(raw, "\r\n"), raw, textfile.BOM + text, string(powerShell)} {
		if r != "" && !slices.Contains(list, r) {
			list = append(list, r)
		}
	}
	return list
}

// unwrapWith returns the file key, or age.ErrIncorrectIdentity if no reading of the
// passphrase fits.
func unwrapWith(secret config.Secret, stanzas []*age.Stanza) ([]byte, error) {
	for _, reading := range readings(secret) {
		identity, err := age.NewScryptIdentity(reading)
		if err != nil {
			return nil, err
		}
		identity.SetMaxWorkFactor(maxWork)
		if key, err := identity.Unwrap(stanzas); !errors.Is(err, age.ErrIncorrectIdentity) {
			return key, err
		}
		runtime.GC() // each attempt allocates 256 MiB or more
	}
	return nil, age.ErrIncorrectIdentity
}
