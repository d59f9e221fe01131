package cmd

import (
	"strings"
	"testing"

	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func TestNoCommandIsBrokenOnATerminal(t *testing.T) {
	for _, c := range newCommand(&cli.Program{}).Commands() {
		command := c.CommandPath() + " with some further words"
		if got := render.Wrap("the advice is that you run "+command, 40); !c.Hidden && !strings.Contains(got, command) {
			t.Errorf("cmd/render does not know this command:\n%s", got)
		}
	}
}
