package textfile_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/config/textfile"
)

func TestForeign(t *testing.T) {
	long := strings.Repeat("ü", 201)
	for in, want := range map[string]string{
		"etcdserver: leader changed":  "etcdserver: leader changed",
		" a\n  fix    b\r\n\u2028 c ": "a fix b c",
		long[2:]:                      long[2:],
		long:                          strings.Repeat("ü", 133) + "…" + strings.Repeat("ü", 66),
	} {
		if got := textfile.Foreign(in); got != want {
			t.Errorf("Foreign(%q) = %q, want %q", in, got, want)
		}
	}
}
