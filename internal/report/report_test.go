package report_test

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/internal/report"
)

// A name from outside cannot add a line that looks like one of hactl's.
func TestLineOfStrangers(t *testing.T) {
	var b strings.Builder
	report.To(&b).Line("  member %s", "a\n  fix    run this")
	if want := "  member a\n           fix    run this\n"; b.String() != want {
		t.Errorf("%q, want %q", b.String(), want)
	}
}
