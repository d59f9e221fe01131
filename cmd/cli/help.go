package cli

import (
	"strings"

	"github.com/lithammer/dedent"
	"github.com/spf13/cobra"
)

// Group returns a command that only has subcommands.
func Group(use, short string, commands ...*cobra.Command) *cobra.Command {
	c := &cobra.Command{Use: use, Short: short, Annotations: IsGroup(), RunE: ShowHelp}
	c.AddCommand(commands...)
	return c
}

// IsGroup marks a command that only shows its help.
func IsGroup() map[string]string { return map[string]string{"group": "yes"} }

// ShowHelp is the RunE of a group.
func ShowHelp(c *cobra.Command, _ []string) error { return c.Help() }

// Text removes the first line break of a raw string, and the indentation that all its lines share.
func Text(s string) string { return strings.TrimPrefix(dedent.Dedent(s), "\n") }

// Examples is text with the indentation of examples in the help.
func Examples(s string) string {
	lines := strings.Split(strings.TrimRight(Text(s), "\n\t "), "\n")
	for i, line := range lines {
		if line != "" {
			lines[i] = "  " + line
		}
	}
	return strings.Join(lines, "\n")
}
