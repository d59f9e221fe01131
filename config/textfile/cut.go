package textfile

import (
	"slices"
	"strings"
)

// maxDropped is how many characters of a word a cut drops, so that it falls between words. A longer word is split.
const maxDropped = 20

// Cut returns a text of at most limit characters, which ends with "…" if it was longer.
func Cut(text string, limit int) string {
	if limit < 1 {
		return ""
	}
	return CutMiddle(text, limit-1, 0)
}

// CutMiddle returns at most the first head and the last tail characters of a text, with "…" between them. A text
// that is no longer than that stays as it is.
func CutMiddle(text string, head, tail int) string {
	runes := []rune(text)
	if len(runes) <= head+1+tail {
		return text
	}
	first := runes[:head]
	if i := strings.LastIndexByte(string(first), ' '); i > 0 {
		if words := []rune(string(first)[:i+1]); head-len(words) <= maxDropped {
			first = words
		}
	}
	last := runes[len(runes)-tail:]
	if i := slices.Index(last, ' '); i >= 0 && i <= maxDropped {
		last = last[i:]
	}
	return string(first) + "…" + string(last)
}
