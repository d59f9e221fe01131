package render

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	// minColumns is the width of the narrowest terminal for which lines are broken.
	minColumns = 40
	// hanging is the indentation that tells the rest of a line from the next one.
	hanging = 2
)

// Wrap breaks the lines of a text between words, for a terminal of some columns. With 0 columns, as for a pipe, it
// breaks none. A command is never broken: one that is too long is left to the terminal, from which it is copied as
// one line.
func Wrap(text string, columns int) string {
	if columns < minColumns {
		return text
	}
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		isLaidOut := strings.Contains(line, "\t") || strings.HasSuffix(line, `\`)
		if length(line) > columns && !isLaidOut {
			lines[i] = wrapLine(line, columns)
		}
	}
	return strings.Join(lines, "\n")
}

func length(s string) int { return utf8.RuneCountInString(s) }

// word is a word or a whole command, with the spaces before it.
type word struct{ gap, text string }

// beginsCell reports whether the word is the first in a column of a table, or after a label such as "fix".
func (w word) beginsCell() bool { return len(w.gap) > 1 }

var spacedWord = regexp.MustCompile(`( *)([^ ]+)`)

func wordsOf(line string) (words []word) {
	for _, m := range spacedWord.FindAllStringSubmatch(line, -1) {
		words = append(words, word{gap: m[1], text: m[2]})
	}
	return words
}

func joined(words []word) string {
	var b strings.Builder
	for _, w := range words {
		b.WriteString(w.gap + w.text)
	}
	return b.String()
}

// wrapLine breaks only the last cell of a line, and continues below its beginning if that leaves enough room.
func wrapLine(line string, columns int) string {
	words := withWholeCommands(wordsOf(line))
	if len(words) == 0 {
		return line
	}
	cell := 0
	for i, w := range words {
		if w.beginsCell() {
			cell = i
		}
	}
	head := joined(words[:cell]) + words[cell].gap
	if length(head) >= columns { // a table that is too wide in any case
		return line
	}
	indent := length(head) + hanging
	if cell == 0 || indent > columns*2/3 {
		indent = len(words[0].gap) + hanging
	}
	var b strings.Builder
	b.WriteString(head + words[cell].text)
	used := length(b.String())
	for _, w := range words[cell+1:] {
		next := w.gap + w.text
		if used+length(next) > columns {
			b.WriteString("\n")
			next = strings.Repeat(" ", indent) + w.text
			used = 0
		}
		b.WriteString(next)
		used += length(next)
	}
	return b.String() + line[len(strings.TrimRight(line, " ")):] // the answer to a question follows a space
}

// wrapped is a report.Wrapping: it writes for a terminal. A line must not be split between two writes.
type wrapped struct {
	edited
	terminal Terminal
}

func (w wrapped) Write(p []byte) (int, error) {
	if w.terminal == nil {
		return w.edited.Write(p)
	}
	if _, err := io.WriteString(w.to, Wrap(w.edit(string(p)), w.terminal())); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (w wrapped) Unwrapped() io.Writer { return w.edited }

// withWholeCommands makes one word of each command.
func withWholeCommands(words []word) (list []word) {
	for i := 0; i < len(words); {
		n := 1
		beginsClause := i == 0 || words[i].beginsCell() || slices.Contains([]byte(":;"), lastByte(words[i-1].text))
		if namesProgram(words[i:]) || beginsClause && looksLikeCommand(words[i:]) {
			n = commandLength(words[i:])
		}
		list = append(list, word{gap: words[i].gap, text: words[i].text + joined(words[i+1:i+n])})
		i += n
	}
	return list
}

func lastByte(s string) byte { return s[len(s)-1] }
