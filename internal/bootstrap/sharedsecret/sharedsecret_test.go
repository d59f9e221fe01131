package sharedsecret

import (
	"crypto/rand"
	"encoding/base32"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/faults"
)

// The values must never change: they are in the clusters. These were computed with
// Python's hashlib.
func TestDerive(t *testing.T) {
	s, err := Parse("correct-horse-battery-staple")
	if err != nil {
		t.Fatal(err)
	}
	if s.Token.Reveal() != "63bhso.2gzkjwf5cz4325lo" ||
		s.CertificateKey.Reveal() != "6691565fb7e869bf95786f5c702e6d511faff7f7c887e7422fa9222b61091a1e" {
		t.Errorf("derived %s and %s", s.Token.Reveal(), s.CertificateKey.Reveal())
	}
}

func TestParse(t *testing.T) {
	digest := strings.Repeat("0f", 32)
	cases := map[string]struct {
		reason, text, why string
	}{
		"Short":        {"a secret alone", "geheim", ""},
		"Server":       {"K3s' form of a server", "K10" + digest + "::server:geheim", ""},
		"Worker":       {"K3s' form of a bootstrap token", "K10" + digest + "::abcdef.0123456789abcdef", ""},
		"Token":        {"it would look like the token of a worker", "abcdef.0123456789abcdef", "is a bootstrap token"},
		"ServerToken":  {"the same", "K10" + digest + "::server:abcdef.0123456789abcdef", "is a bootstrap token"},
		"ShortHash":    {"a character was lost", "K10" + digest[1:] + "::server:geheim", "63 characters"},
		"NoHash":       {"K10 alone says nothing", "K10", "0 characters"},
		"HashOnly":     {"the secret was lost", "K10" + digest, "is missing"},
		"NoUser":       {"it is not clear what it is", "K10" + digest + "::geheim", "is missing"},
		"NodeUser":     {"K3s' agents have secrets of their own, which do not exist here", "K10" + digest + "::node:geheim", "is missing"},
		"NoSecret":     {"the secret was lost", "K10" + digest + "::server:", "is missing"},
		"NotHex":       {"it is not a hash", "K10" + strings.Repeat("g", 64) + "::server:geheim", "64 hexadecimal digits"},
		"LineFeedEnds": {"the hash ends with its last digit", "K10" + digest + "\n::server:geheim", "65 characters"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			s, err := Parse(config.Secret(c.text))
			var fault *faults.Fault
			switch {
			case c.why == "" && (err != nil || s.Token == "" || (s.CertificateKey == "") != (name == "Worker") || (s.CADigest == "") != (name == "Short")):
				t.Errorf("%s: Parse() = %+v, %v", c.reason, s, err)
			case c.why != "" && (!errors.As(err, &fault) || !strings.Contains(err.Error(), c.why) ||
				strings.Contains(fmt.Sprint(err, fault.Fixes.Texts()), "geheim")):
				t.Errorf("%s: Parse() = %v, want an error with %q and without the secret", c.reason, err, c.why)
			}
		})
	}
}

func TestEstimate(t *testing.T) {
	for _, weak := range []string{
		"", "SECRET", "lb-cluster-gd", "correct horse battery staple", "correcthorsebatterystaple", "my-super-secret-cluster-token-2026",
		"Password1234567890!", "MySuperSecretKubernetesClusterToken", strings.Repeat("a", 100), strings.Repeat("x7Kq9z", 10), strings.Repeat("1234567890", 5),
	} {
		if bits := estimate(weak); bits >= enough {
			t.Errorf("%q is estimated at %.0f bits", weak, bits)
		}
	}
	// All that common commands print for 16 random bytes is accepted.
	for _, encode := range []func([]byte) string{
		hex.EncodeToString, base64.StdEncoding.EncodeToString, base64.RawURLEncoding.EncodeToString, base32.StdEncoding.EncodeToString,
		func(b []byte) string { return fmt.Sprintf("%X-%x", b[:4], b[4:]) },
	} {
		refused, last := 0, ""
		const tries = 3000
		for range tries {
			random := make([]byte, 16)
			_, _ = rand.Read(random)
			if text := encode(random); estimate(text) < enough {
				refused, last = refused+1, text
			}
		}
		if refused > tries/300 {
			t.Errorf("%d of %d random secrets are refused, such as %s: %.0f bits", refused, tries, last, estimate(last))
		}
	}
	if s, err := Parse("lb-cluster-gd"); err != nil || s.ForCluster(false) == nil || s.ForCluster(true) != nil {
		t.Error("a weak secret is accepted without being allowed, or refused although it is allowed")
	}
	if s, err := Parse(Generate()); err != nil || s.ForCluster(false) != nil {
		t.Error("a generated secret is refused")
	}
}

func TestRecord(t *testing.T) {
	end := time.Date(2026, 12, 24, 14, 0, 0, 0, time.UTC)
	r := Record{}
	for i := range 12 {
		r = r.Next(fmt.Sprintf("aaaa%02d", i), end)
	}
	r = r.Next("aaaa10", time.Time{}) // an earlier one again
	want := "aaaa10,aaaa11,aaaa09,aaaa08,aaaa07,aaaa06,aaaa05,aaaa04,aaaa03"
	if r.String() != want {
		t.Errorf("the record is %s, want %s", r, want)
	}
	for text, want := range map[string]Record{
		want:                                 r,
		"abcdef=2026-12-24T14:00:00Z,ghijkl": {ID: "abcdef", Expires: end, Earlier: []string{"ghijkl"}},
		"abcdef=soon,\x1b[31m,ABCDEF":        {ID: "abcdef"},
		"":                                   {},
		"../../":                             {},
	} {
		if diff := cmp.Diff(want, ParseRecord(text)); diff != "" {
			t.Errorf("%q: -want +got\n%s", text, diff)
		}
	}
}
