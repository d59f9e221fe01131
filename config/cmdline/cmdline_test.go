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

func TestLast(t *testing.T) {
	for name, c := range map[string]struct {
		reason, words, want string
		set                 bool
	}{
		"Missing":     {"another flag has no say", "etcd --other x", "", false},
		"LongerName":  {"the whole name must match", "etcd --dirs=x --dirs y", "", false},
		"Joined":      {"hactl writes this form", "etcd --dir=x", "x", true},
		"Empty":       {"an empty value is one", "etcd --dir=", "", true},
		"Twice":       {"the last value counts", "etcd --dir=x --dir=y", "y", true},
		"Separate":    {"people write this form", "etcd --dir x", "x", true},
		"AtTheEnd":    {"no value follows", "etcd --dir", "", false},
		"FlagFollows": {"a flag is no value", "etcd --dir --other=x", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			if got, set := Last(strings.Fields(c.words), "dir"); got != c.want || set != c.set {
				t.Errorf("%s: got %q, %t, want %q, %t", c.reason, got, set, c.want, c.set)
			}
		})
	}
}
