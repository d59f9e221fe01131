package sealed

import (
	"bytes"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/hactl/hactl/config"
)

func TestPassphraseEncodings(t *testing.T) {
	const text = "correct horse"
	wide := strings.Join(strings.Split(text+"\r\n", ""), "\x00")
	for name, c := range map[string]struct {
		file        string
		opensByText bool // although it was encrypted with the raw bytes
	}{
		"CRLF":    {text + "\r\n", true},
		"BOM":     {"\ufeff" + text + "\n", true},
		"UTF16LE": {"\xff\xfe" + wide + "\x00", true},
		"UTF16BE": {"\xfe\xff\x00" + wide, false},
	} {
		t.Run(name, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			var current, legacy bytes.Buffer
			w, err := Encrypt(&current, Lock{Passphrase: config.Secret(c.file), Work: 1})
			must(err)
			must(w.Close())
			typed, err := age.NewScryptIdentity(text)
			must(err)
			_, err = age.Decrypt(&current, typed)
			must(err)

			raw, err := age.NewScryptRecipient(strings.TrimRight(c.file, "\r\n"))
			must(err)
			raw.SetWorkFactor(1)
			w, err = age.Encrypt(&legacy, raw)
			must(err)
			must(w.Close())
			for given, want := range map[string]bool{c.file: true, text: c.opensByText, text + " ": false} {
				key := Key{Passphrase: func() (config.Secret, error) { return config.Secret(given), nil }}
				if _, err := Decrypt(bytes.NewReader(legacy.Bytes()), key); (err == nil) != want {
					t.Errorf("with %q: %v, want success: %t", given, err, want)
				}
			}
		})
	}
}
