package sharedsecret

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/testing/fuzztest"
)

// FuzzParseRecord: what anyone may say of shared secrets is left out, or has only
// characters that mean nothing to a terminal.
func FuzzParseRecord(f *testing.F) {
	f.Add("abcdef=2026-12-24T14:00:00Z,ghijkl,mnopqr")
	f.Add("abcdef=\x1b[31m,\n")
	f.Fuzz(func(t *testing.T, text string) {
		fuzztest.Within(t, func() {
			r := ParseRecord(text)
			if strings.ContainsFunc(r.String(), func(r rune) bool { return r < ' ' || r > 'z' }) {
				t.Errorf("%q gives %q", text, r)
			}
			if again := ParseRecord(r.String()); again.String() != r.String() {
				t.Errorf("%q gives %q, and that %q", text, r, again)
			}
		})
	})
}
