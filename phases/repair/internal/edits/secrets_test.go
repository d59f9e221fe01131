package edits

import (
	"os"
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/secret"
)

// TestNoOutputHasASecret gives records, support archives and dry runs the same secrets.
func TestNoOutputHasASecret(t *testing.T) {
	list, err := os.ReadFile("../../../../internal/secret/testdata/secrets.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(list)) {
		text := strings.ReplaceAll(line, `\n`, "\n")
		for output, shown := range map[string]string{
			"a record": Mask(text), "a support archive": secret.Hide(text),
			"a dry run": report.File(host.Change{Kind: host.FileWritten, Path: "/a", New: []byte(text)}),
		} {
			if strings.Contains(shown, "hunter2") {
				t.Errorf("%s shows %q", output, shown)
			}
		}
	}
	const plain = "passwordFile: /etc/password\n- --token-auth-file=/a\nautomountServiceAccountToken: false\nthe token has expired\n"
	if Mask(plain) != plain || secret.Hide(plain) != plain {
		t.Errorf("got %q and %q", Mask(plain), secret.Hide(plain))
	}
}
