package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

const kubeadmFooter = `
Settings, in order of precedence: flags, environment variables (HACTL_NODE_NAME
  for --node-name), /etc/hactl/config.yaml (keys are flag names), defaults.
Exit codes:
  0 done   1 failed   2 preflight check failed   3 setting not valid   130 interrupted
`

// kubeadmUsage returns the usage under the name kubeadm. Scripts search it for flags, so
// each has one line, and all are in one list.
func kubeadmUsage(c *cobra.Command) string {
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
		b.WriteString("\n\nFlags:\n" + trimmed(flagUsages(local)))
	}
	if inherited.HasAvailableFlags() {
		b.WriteString("\n\nGlobal flags:\n" + trimmed(flagUsages(inherited)))
	}
	return b.String() + "\n" + kubeadmFooter
}
