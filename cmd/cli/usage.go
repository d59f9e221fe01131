package cli

import (
	"cmp"
	"io"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
)

// Every help text ends with the settings and the exit codes.
const settingsHelp = `Settings, in order of precedence: flags, environment variables (HACTL_NODE_NAME
for --node-name), /etc/hactl/config.yaml (keys are flag names), defaults.`

var exitCodes = []string{
	"0 done", "1 failed", "2 usage or configuration error", "3 preflight check failed",
	"4 timed out", "5 refused as unsafe", "130 interrupted",
}

// WriteHelp writes the help of a command, wrapped to the terminal.
func WriteHelp(c *cobra.Command, _ []string) {
	out, description := c.OutOrStdout(), trimmed(cmp.Or(c.Long, c.Short))
	if c.Root().Name() == KubeadmName {
		io.WriteString(out, kubeadmWords(description+"\n\n"+kubeadmUsage(c)))
		return
	}
	io.WriteString(out, help(c, description, helpWidth(out)))
}

// WriteUsage writes the help of a command without its description.
func WriteUsage(c *cobra.Command) error {
	out, usage := c.OutOrStderr(), kubeadmUsage(c)
	if c.Root().Name() != KubeadmName {
		usage = help(c, "", helpWidth(out))
	}
	_, err := io.WriteString(out, usage)
	return err
}

// help puts first what most readers look for: the examples follow the first paragraph
// of the description, and its list of phases comes after the flags.
func help(c *cobra.Command, description string, width int) string {
	// First, because these two complete the flags that UseLine reads.
	local, inherited := c.LocalFlags(), c.InheritedFlags()
	var parts []string
	add := func(heading, text string) {
		if strings.TrimSpace(text) != "" {
			parts = append(parts, heading+text)
		}
	}
	addLists := func(lists []list) {
		for _, l := range lists {
			add(l.title+":\n", table(l.rows, width))
		}
	}
	description, phaseList, _ := strings.Cut(description, "\nPhases:\n")
	summary, details := firstParagraph(description)
	add("", reflow(summary, width))
	add("Examples:\n", wrapComments(c.Example, width))
	add("Usage:\n", useLines(c))
	add("", reflow(details, width))
	addLists(append(commandLists(c), lookalikesOf(c)))
	addLists(flagLists("Flags", local))
	addLists(flagLists("Global flags", inherited))
	add("Phases:\n", reflow(phaseList, width))
	add("", reflow(settingsHelp, width)+"Exit codes:\n"+exitCodeLines(width))
	return strings.Join(parts, "\n")
}

// firstParagraph splits a description. A paragraph that ends with a colon keeps what it
// introduces.
func firstParagraph(text string) (first, rest string) {
	first, rest, _ = strings.Cut(text, "\n\n")
	if strings.HasSuffix(first, ":") && rest != "" {
		next, after := firstParagraph(rest)
		return first + "\n\n" + next, after
	}
	return first, rest
}

func useLines(c *cobra.Command) string {
	var lines string
	if c.Annotations["group"] == "" {
		lines += "  " + c.UseLine() + "\n"
	}
	if c.HasAvailableSubCommands() {
		lines += "  " + c.CommandPath() + " [command]\n"
	}
	return lines
}

func exitCodeLines(width int) string {
	lines := []string{"  " + exitCodes[0]}
	for _, code := range exitCodes[1:] {
		if last := &lines[len(lines)-1]; len(*last+"   "+code) <= width {
			*last += "   " + code
		} else {
			lines = append(lines, "  "+code)
		}
	}
	return strings.Join(lines, "\n") + "\n"
}

func trimmed(s string) string { return strings.TrimRightFunc(s, unicode.IsSpace) }
