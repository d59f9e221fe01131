package cli

import (
	"io"
	"regexp"
	"strings"
	"unicode/utf8"
)

// Widths of the help, in columns.
const (
	plainWidth = 80 // without a terminal
	leastWidth = 40
	mostWidth  = 100 // longer lines are hard to read
)

// helpWidth returns the width of a help text that is written to w.
func helpWidth(w io.Writer) int {
	if columns := terminalWidth(w); columns > 0 {
		return min(max(columns, leastWidth), mostWidth)
	}
	return plainWidth
}

// hang appends the words of text to head, and indents further lines as far as head
// is long. A word that is too long gets a line of its own.
func hang(head, text string, width int) string {
	var b strings.Builder
	b.WriteString(head)
	margin := utf8.RuneCountInString(head)
	column := margin
	for i, word := range strings.Fields(text) {
		length := utf8.RuneCountInString(word)
		if i > 0 && column+1+length > width {
			b.WriteString("\n" + strings.Repeat(" ", margin))
			column = margin
		} else if i > 0 {
			b.WriteString(" ")
			column++
		}
		b.WriteString(word)
		column += length
	}
	return trimmed(b.String()) + "\n"
}

// row is a line of a list: a command, flag or phase, and what it does.
type row struct{ name, text string }

// table aligns the texts of rows. They keep three fifths of the width, so a long
// name gets a line of its own.
func table(rows []row, width int) string {
	const gap = 2
	column := 0
	for _, r := range rows {
		if r.text != "" {
			column = max(column, min(utf8.RuneCountInString(r.name)+gap, width*2/5))
		}
	}
	var b strings.Builder
	for _, r := range rows {
		head := r.name
		if r.text == "" {
			b.WriteString(head + "\n")
			continue
		}
		if utf8.RuneCountInString(head)+gap > column {
			b.WriteString(head + "\n")
			head = ""
		}
		b.WriteString(hang(head+strings.Repeat(" ", column-utf8.RuneCountInString(head)), r.text, width))
	}
	return b.String()
}

var (
	listItem   = regexp.MustCompile(`^(\d+\.|-) `)
	twoColumns = regexp.MustCompile(`^( +\S(?:.*\S)?)  +(\S.*)$`) // split at the last gap
)

// reflow wraps the paragraphs, lists and indented tables of a description. Other
// indented lines keep their layout.
func reflow(text string, width int) string {
	var b strings.Builder
	for lines := strings.Split(trimmed(text), "\n"); len(lines) > 0; {
		n := 1
		while := func(ok func(line string) bool) []string {
			for n < len(lines) && ok(lines[n]) {
				n++
			}
			return lines[:n]
		}
		switch first := lines[0]; {
		case twoColumns.MatchString(first):
			b.WriteString(table(rowsOf(while(indented)), width))
		case first == "" || indented(first):
			b.WriteString(first + "\n")
		case listItem.MatchString(first):
			head := listItem.FindString(first)
			b.WriteString(hang(head, strings.Join(while(indented), " ")[len(head):], width))
		default:
			prose := func(line string) bool { return line != "" && !indented(line) && !listItem.MatchString(line) }
			b.WriteString(hang("", strings.Join(while(prose), " "), width))
		}
		lines = lines[n:]
	}
	return b.String()
}

func indented(line string) bool { return strings.HasPrefix(line, " ") }

// rowsOf reads a table. Its first line shows where the texts begin; a line with only a text
// continues the row before it.
func rowsOf(lines []string) []row {
	column := len(lines[0]) - len(twoColumns.FindStringSubmatch(lines[0])[2])
	var rows []row
	for _, line := range lines {
		switch m := twoColumns.FindStringSubmatch(line); {
		case m != nil && len(line)-len(m[2]) >= column:
			rows = append(rows, row{m[1], m[2]})
		case strings.HasPrefix(line, strings.Repeat(" ", column)):
			rows[len(rows)-1].text += line
		default:
			rows = append(rows, row{name: line})
		}
	}
	return rows
}

// wrapComments wraps the comments of examples. Commands stay on their lines, so that
// they can be copied.
func wrapComments(examples string, width int) string {
	var b strings.Builder
	for line := range strings.Lines(trimmed(examples) + "\n") {
		if comment, ok := strings.CutPrefix(line, "  # "); ok {
			line = "  # " + strings.ReplaceAll(trimmed(hang("", comment, width-4)), "\n", "\n  # ") + "\n"
		}
		b.WriteString(line)
	}
	return b.String()
}
