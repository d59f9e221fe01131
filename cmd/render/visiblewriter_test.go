package render

import (
	"strings"
	"testing"
)

func TestStreamCannotControlTheTerminal(t *testing.T) {
	const sent = "é\x1b]0;title\a\u009b2J\n\xc2"
	for escape, want := range map[bool]string{true: Visible(sent), false: sent} {
		var got strings.Builder
		w := NewVisibleWriter(&got, escape)
		for _, b := range []byte(sent) { // which splits each character
			if _, err := w.Write([]byte{b}); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Close(); err != nil || got.String() != want || escape == strings.ContainsAny(got.String(), "\x1b\a\u009b") {
			t.Errorf("got %q, want %q: %v", got.String(), want, err)
		}
	}
}
