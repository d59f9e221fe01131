package snapshot

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/certs/sealed"
)

func TestCheckReadable(t *testing.T) {
	s := newCluster(t)
	_, err := s.user.Put(t.Context(), "/registry/secrets/default/plain", `{"kind":"Secret"}`)
	check(t, err)
	_, err = s.save(t, "/saved", nil)
	check(t, err)
	content, err := Open(t.Context(), s.host, "/saved", sealed.Key{})
	check(t, err)
	defer content.Close()
	without := func(provider string) string {
		before, rest, _ := strings.Cut(encryption, "  - "+provider+":")
		_, after, _ := strings.Cut(rest, "\n")
		return before + after
	}
	for name, c := range map[string]struct {
		configuration string
		readable      bool
	}{
		"Same":           {encryption, true},
		"None":           {"", false},
		"OtherKey":       {strings.ReplaceAll(encryption, "MDEy", "AAAA"), false},
		"NoKMS":          {without("kms"), false},
		"EncryptedSince": {without("identity"), false},
	} {
		if err := content.CheckReadable(t.Context(), []byte(c.configuration)); (err == nil) != c.readable {
			t.Errorf("%s: %v", name, err)
		}
	}
}
