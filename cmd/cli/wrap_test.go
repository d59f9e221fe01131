package cli

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestReflow(t *testing.T) {
	for name, c := range map[string]struct{ reason, text, want string }{
		"Prose":    {"lines are joined and broken again", "one two\nthree four five six\n\nseven", "one two three four\nfive six\n\nseven\n"},
		"List":     {"an item hangs below its number", "Do:\n1. one two three four\n   five\n2. six", "Do:\n1. one two three\n   four five\n2. six\n"},
		"Table":    {"a long name leaves room for the text", "  a  one two three\n     four\n  long-name  five", "  a     one two\n        three four\n  long-name\n        five\n"},
		"Columns":  {"only the last column is wrapped", "  0  a  one two three\n  1  b, c", "  0  a  one two\n        three\n  1  b, c\n"},
		"Verbatim": {"a file keeps its lines", "  key: a value that is too long", "  key: a value that is too long\n"},
		"LongWord": {"a path is not broken", "see /a/path/that/is/too/long now", "see\n/a/path/that/is/too/long\nnow\n"},
	} {
		if diff := cmp.Diff(c.want, reflow(c.text, 20)); diff != "" {
			t.Errorf("%s: %s: -want +got\n%s", name, c.reason, diff)
		}
	}
}
