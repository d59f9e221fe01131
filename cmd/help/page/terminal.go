package page

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

var (
	link     = regexp.MustCompile(`!?\[([^\]]+)\]\(([^)]+)\)`)
	codeSpan = regexp.MustCompile("`[^`]+`")
	emphasis = strings.NewReplacer("**", "", "`", "")
	listItem = regexp.MustCompile(`^\s*(- |\d+\. )`)
)

// ForTerminal returns Markdown as text for a number of columns. Commands and tables keep their lines, so that they
// can be copied.
func ForTerminal(markdown string, columns int) string {
	var out strings.Builder
	isCode := false
	for line := range strings.Lines(markdown) {
		line = strings.TrimSuffix(line, "\n")
		isItem := listItem.MatchString(line)
		switch {
		case strings.HasPrefix(strings.TrimSpace(line), "```"):
			isCode = !isCode
			continue
		case isCode:
			line = "    " + line
		case strings.HasPrefix(line, "    ") && !isItem:
		case strings.HasPrefix(line, "#"):
			line = plain(strings.TrimLeft(line, "# "))
			line += "\n" + strings.Repeat("-", min(utf8.RuneCountInString(line), columns))
		case strings.HasPrefix(line, "|"):
			line = plain(line)
		default:
			line = wrap(plain(codeSpan.ReplaceAllStringFunc(line, unbreakable)), columns, len(listItem.FindString(line)))
		}
		out.WriteString(line + "\n")
	}
	return out.String()
}

// plain keeps the target of a link, unless it is on the same page.
func plain(text string) string {
	return emphasis.Replace(link.ReplaceAllStringFunc(text, func(found string) string {
		parts := link.FindStringSubmatch(found)
		if strings.HasPrefix(parts[2], "#") {
			return parts[1]
		}
		return parts[1] + " (" + parts[2] + ")"
	}))
}

// hardSpace stands for a space at which wrap must not break.
const hardSpace = "\x00"

func unbreakable(text string) string { return strings.ReplaceAll(text, " ", hardSpace) }

func wrap(text string, columns, indent int) string {
	var out strings.Builder
	used := 0
	for i, word := range strings.Split(text, " ") {
		length := utf8.RuneCountInString(word)
		switch {
		case i == 0:
		case used+1+length > columns && used > indent:
			out.WriteString("\n" + strings.Repeat(" ", indent))
			used = indent
		default:
			out.WriteByte(' ')
			used++
		}
		out.WriteString(word)
		used += length
	}
	return strings.ReplaceAll(out.String(), hardSpace, " ")
}
