package render

import (
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Visible returns the text with each character that does not show, such as the
// escape character or one that changes the direction of the text, in Go's notation
// (\x1b, \u202e). Line breaks and tabs remain. Text that hactl shows can come from
// servers that nobody has verified yet; it must not control the terminal.
func Visible(s string) string {
	hidden := func(r rune) bool { return r != '\n' && r != '\t' && !unicode.IsPrint(r) }
	if utf8.ValidString(s) && !strings.ContainsFunc(s, hidden) {
		return s
	}
	var b strings.Builder
	for i := 0; i < len(s); {
		r, size := utf8.DecodeRuneInString(s[i:])
		if hidden(r) || r == utf8.RuneError && size == 1 {
			quoted := strconv.Quote(s[i : i+size])
			b.WriteString(quoted[1 : len(quoted)-1])
		} else {
			b.WriteString(s[i : i+size])
		}
		i += size
	}
	return b.String()
}

// continued returns a text of several lines, with all lines but the first moved
// to the right: a line of a stranger never stands where a line of hactl's begins.
func continued(s string, columns int) string {
	return strings.ReplaceAll(strings.TrimRight(s, "\n"), "\n", "\n"+strings.Repeat(" ", columns))
}

// edited writes the edited text. A character must not be split between two writes.
type edited struct {
	to   io.Writer
	edit func(string) string
}

func (e edited) Write(p []byte) (int, error) {
	if _, err := io.WriteString(e.to, e.edit(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}

// NewVisibleWriter returns a writer for a stream, whose characters may be split between writes. Only
// with escape does it apply Visible. Close writes what is left, and does not close w.
func NewVisibleWriter(w io.Writer, escape bool) io.WriteCloser {
	return &visibleWriter{to: w, escape: escape}
}

type visibleWriter struct {
	to     io.Writer
	escape bool
	// partial is the beginning of a character.
	partial []byte
}

func (w *visibleWriter) Write(p []byte) (int, error) {
	if !w.escape {
		return w.to.Write(p)
	}
	data := append(w.partial, p...)
	whole := len(data)
	for i := max(0, len(data)-utf8.UTFMax+1); i < len(data); i++ {
		if utf8.RuneStart(data[i]) && !utf8.FullRune(data[i:]) {
			whole = i
			break
		}
	}
	_, err := io.WriteString(w.to, Visible(string(data[:whole])))
	w.partial = slices.Clone(data[whole:])
	return len(p), err
}

func (w *visibleWriter) Close() error {
	if len(w.partial) == 0 {
		return nil
	}
	_, err := io.WriteString(w.to, Visible(string(w.partial)))
	return err
}
