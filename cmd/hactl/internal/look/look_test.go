package look

import (
	"strings"
	"testing"
)

func TestOnlyLooks(t *testing.T) {
	for line, want := range map[string]bool{
		"status":         true,
		"status -o json": true,
		"--output=json node facts --diagnose host": true,
		"":                      false,
		"--output=json":         false,
		"node repair":           false,
		"node remove status":    false,
		"upgrade apply v1.37.1": false,
		"lb agent":              false,
		"cluster status":        false,
	} {
		got := onlyLooks(strings.Fields(line))
		if got != want {
			t.Errorf("hactl %s: got %t", line, got)
		}
	}
}
