// Package manual turns the help of hactl's commands into a Markdown reference and
// manual pages.
package manual

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
)

var (
	markup     = regexp.MustCompile("[\\\\`*_<\\[|~]")
	blankLines = regexp.MustCompile(`\n{3,}`)
)

// escape keeps plain text from being read as Markdown.
func escape(text string) string { return markup.ReplaceAllString(text, `\$0`) }

// description returns a command's help text as Markdown. Indented lines keep their layout.
func description(c *cobra.Command) string {
	var b strings.Builder
	inBlock := false
	for line := range strings.Lines(cmp.Or(c.Long, c.Short+".")) {
		if indented := line[0] == ' ' || line[0] == '\t'; indented != inBlock {
			inBlock = indented
			b.WriteString("\n")
		}
		if inBlock {
			b.WriteString("    " + strings.TrimPrefix(line, "  "))
		} else {
			b.WriteString(escape(line))
		}
	}
	return strings.TrimSpace(blankLines.ReplaceAllString(b.String(), "\n\n"))
}

// visible returns c and the commands below it, without the hidden ones.
func visible(c *cobra.Command) []*cobra.Command {
	list := []*cobra.Command{c}
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			list = append(list, visible(sub)...)
		}
	}
	return list
}

// isPhase reports whether c is a command "phase", or below one.
func isPhase(c *cobra.Command) bool { return strings.Contains(c.CommandPath()+" ", " phase ") }

func isGroup(c *cobra.Command) bool { return c.Annotations["group"] != "" }
