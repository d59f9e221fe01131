package cmdline

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestOfUnit(t *testing.T) {
	for name, c := range map[string]struct {
		reason, unit string
		want         []string
	}{
		"Empty":     {"there is no command", "", nil},
		"OtherName": {"only ExecStart counts", "[Service]\nExecStartPre=/bin/a\n", nil},
		"Comment":   {"a comment is no setting", "[Service]\n#ExecStart=/bin/a\n", nil},
		"OneLine":   {"the next setting is not part of it", "[Service]\nExecStart=/bin/a --b=c\nRestart=always\n", []string{"/bin/a", "--b=c"}},
		"Continued": {"a backslash joins lines", "[Service]\nExecStart=/bin/a \\\n  --b=c\n", []string{"/bin/a", "--b=c"}},
		"Quoted":    {"quotes and escapes are removed", "[Service]\n" + `ExecStart=/bin/a "b c%%$$\"\\"`, []string{"/bin/a", `b c%$"\`}},
	} {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(c.want, OfUnit([]byte(c.unit))); diff != "" {
				t.Errorf("%s: -want +got\n%s", c.reason, diff)
			}
		})
	}
}

func TestFirstAndLast(t *testing.T) {
	for name, c := range map[string]struct {
		reason, words, first, last string
		set                        bool
	}{
		"Missing":     {"another flag has no say", "etcd --other x", "", "", false},
		"LongerName":  {"the whole name must match", "etcd --dirs=x --dirs y", "", "", false},
		"Joined":      {"both know this form", "etcd --dir=x", "x", "x", true},
		"Empty":       {"an empty value is one", "etcd --dir=", "", "", true},
		"Twice":       {"each takes its own end", "etcd --dir=x --dir=y", "x", "y", true},
		"Separate":    {"only Last knows this form", "etcd --dir x", "", "x", true},
		"AtTheEnd":    {"no value follows", "etcd --dir", "", "", false},
		"FlagFollows": {"a flag is no value", "etcd --dir --other=x", "", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			words := strings.Fields(c.words)
			if got := First(words, "dir"); got != c.first {
				t.Errorf("%s: First returns %q, want %q", c.reason, got, c.first)
			}
			if got, set := Last(words, "dir"); got != c.last || set != c.set {
				t.Errorf("%s: Last returns %q, %t, want %q, %t", c.reason, got, set, c.last, c.set)
			}
		})
	}
}
