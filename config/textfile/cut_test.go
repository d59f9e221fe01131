package textfile_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/config/textfile"
)

func TestCutsFallBetweenWords(t *testing.T) {
	const text = "dial tcp 10.0.0.11:6443: connect: connection refused"
	long := strings.Repeat("ü", 60)
	for name, c := range map[string]struct{ got, want string }{
		"Fits":       {textfile.Cut(text, len(text)), text},
		"Address":    {textfile.Cut(text, 18), "dial tcp …"},
		"Middle":     {textfile.CutMiddle(text, 12, 12), "dial tcp … refused"},
		"LongWord":   {textfile.Cut("a "+long, 40), "a " + strings.Repeat("ü", 37) + "…"},
		"NoRoom":     {textfile.Cut(text, 0), ""},
		"OnlyOneCut": {textfile.CutMiddle("dial tcp … refused", 12, 12), "dial tcp … refused"},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %q, want %q", name, c.got, c.want)
		}
	}
}
