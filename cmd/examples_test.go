package cmd

import (
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/cmd/cli"
)

// hactlCall matches a call of hactl, up to a comment or an operator of the shell.
var hactlCall = regexp.MustCompile(`(?m)^(?:[^#\n]*?[ (])??hactl ((?:'[^'\n]*'|[^\n#<>|;&)])*)`)

// shellWord matches one argument.
var shellWord = regexp.MustCompile(`(?:"[^"]*"|'[^']*'|\S)+`)

// hactlCalls returns the arguments of each call of hactl in a shell script.
func hactlCalls(script string) [][]string {
	var calls [][]string
	for _, m := range hactlCall.FindAllStringSubmatch(strings.ReplaceAll(script, "\\\n", ""), -1) {
		calls = append(calls, shellWord.FindAllString(m[1], -1))
	}
	return calls
}

// parsingTree saves making a tree for each of a thousand calls. No command of it runs.
var parsingTree = sync.OnceValue(func() *cobra.Command { return newCommand(&cli.Program{}) })

// parseCall checks flags and arguments without running anything, and returns the
// command that they select.
func parseCall(args []string) (*cobra.Command, error) {
	c, rest, err := parsingTree().Find(args)
	if err != nil {
		return nil, err
	}
	c.InitDefaultHelpFlag()
	c.Flags().VisitAll(func(f *pflag.Flag) { f.Changed = false })
	if err := c.ParseFlags(rest); err != nil {
		return nil, err
	}
	return c, c.ValidateArgs(c.Flags().Args())
}

// A group needs no example: its help lists its commands.
func TestEveryCommandHasAValidExample(t *testing.T) {
	commands(newCommand(&cli.Program{}), func(c *cobra.Command) {
		shown := false
		for _, args := range hactlCalls(c.Example) {
			called, err := parseCall(args)
			if err != nil {
				t.Errorf("%s: example %q: %v", c.CommandPath(), args, err)
				continue
			}
			shown = shown || called.CommandPath() == c.CommandPath()
		}
		if !shown && !c.Hidden && c.Annotations["group"] == "" {
			t.Errorf("%s: no example in its help calls it", c.CommandPath())
		}
	})
}
