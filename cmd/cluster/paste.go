package cluster

import (
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/cluster"
)

// mention matches a command of hactl cluster in advice, up to its first flag or name.
var mention = regexp.MustCompile(`hactl (cluster(?: [a-z][a-z-]*)+)`)

// completer gives the commands in advice those flags of the current one without which they would not work.
type completer struct {
	root *cobra.Command
	// flags are pairs of a name and a value.
	flags [][2]string
}

func (f *flags) completer(c *cobra.Command) completer {
	x := completer{root: c.Root()}
	if f.config != "" && !isDefault(f.config) {
		x.flags = append(x.flags, [2]string{"config", f.config})
	}
	if c.Flags().Changed("sudo-password-file") {
		x.flags = append(x.flags, [2]string{"sudo-password-file", f.sudoPasswordFile})
	}
	for _, binary := range f.binaries {
		x.flags = append(x.flags, [2]string{"node-binary", binary})
	}
	return x
}

// text returns a text in which each command has the flags.
func (x completer) text(text string) string {
	var out strings.Builder
	done := 0
	for _, at := range mention.FindAllStringSubmatchIndex(text, -1) {
		c, _, err := x.root.Find(strings.Fields(text[at[2]:at[3]]))
		if err != nil || c.HasSubCommands() {
			continue
		}
		end := at[2] + len(c.CommandPath()) - len(x.root.Name()+" ")
		rest, _, _ := strings.Cut(text[end:], "\n")
		out.WriteString(text[done:end])
		done = end
		for _, flag := range x.flags {
			if c.Flags().Lookup(flag[0]) != nil && !strings.HasPrefix(rest, " --"+flag[0]+" ") {
				out.WriteString(" " + cluster.Quote("--"+flag[0], flag[1]))
			}
		}
	}
	return out.String() + text[done:]
}
