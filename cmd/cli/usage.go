package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
)

// Every help text ends with the settings and the exit codes.
const (
	settingsHelp = `
Settings, in order of precedence: flags, environment variables (HACTL_NODE_NAME
  for --node-name), /etc/hactl/config.yaml (keys are flag names), defaults.
Exit codes:
`
	exitCodes = `  0 done   1 failed   2 usage or configuration error   3 preflight check failed
  4 timed out   5 refused as unsafe   130 interrupted
`
	kubeadmExitCodes = `  0 done   1 failed   2 preflight check failed   3 setting not valid   130 interrupted
`
)

// WriteHelp writes the help of a command.
func WriteHelp(c *cobra.Command, _ []string) {
	help := c.UsageString()
	if text := trimmed(cmp.Or(c.Long, c.Short)); text != "" {
		help = text + "\n\n" + help
	}
	if c.Root().Name() == KubeadmName {
		help = kubeadmWords(help)
	}
	io.WriteString(c.OutOrStdout(), help)
}

// WriteUsage writes the usage of a command after an error.
func WriteUsage(c *cobra.Command) error {
	// First, because these two complete the flags that UseLine reads.
	local, inherited := c.LocalFlags(), c.InheritedFlags()
	var b strings.Builder
	b.WriteString("Usage:")
	if c.Annotations["group"] == "" {
		b.WriteString("\n  " + c.UseLine())
	}
	if c.HasAvailableSubCommands() {
		b.WriteString("\n  " + c.CommandPath() + " [command]\n\nCommands:")
		for _, sub := range c.Commands() {
			if sub.IsAvailableCommand() {
				fmt.Fprintf(&b, "\n  %-*s %s", sub.NamePadding(), sub.Name(), sub.Short)
			}
		}
	}
	if c.HasExample() {
		b.WriteString("\n\nExamples:\n" + trimmed(c.Example))
	}
	if local.HasAvailableFlags() {
		b.WriteString("\n\nFlags:\n" + trimmed(local.FlagUsages()))
	}
	if inherited.HasAvailableFlags() {
		b.WriteString("\n\nGlobal flags:\n" + trimmed(inherited.FlagUsages()))
	}
	codes := exitCodes
	if c.Root().Name() == KubeadmName {
		codes = kubeadmExitCodes
	}
	b.WriteString("\n" + settingsHelp + codes)
	_, err := io.WriteString(c.OutOrStderr(), b.String())
	return err
}

func trimmed(s string) string { return strings.TrimRightFunc(s, unicode.IsSpace) }
