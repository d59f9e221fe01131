package kubelet

import (
	"strings"
	"testing"
)

func TestWithoutFlag(t *testing.T) {
	for text, want := range map[string]string{
		`A="--F=p:3.9"`:              `A=""`,
		`A="--F=p --v=2"`:            `A="--v=2"`,
		`A="--a --F p --F=q --v=2"`:  `A="--a --v=2"`,
		`A="--a --F=\"p\""`:          `A="--a"`,
		`A='--a --F="p"'`:            `A='--a'`,
		"A=\"--a --F=\"\nB=\"--b\"":  "A=\"--a\"\nB=\"--b\"",
		"# ours\r\nA=--a --F=p\r\n":  "# ours\r\nA=--a\r\n",
		"A=\"--a --F=p \\\n --v=2\"": "A=\"--a \\\n --v=2\"",
	} {
		if got := withoutFlag(strings.ReplaceAll(text, "F", "pod-infra-container-image"), legacySandbox); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}
