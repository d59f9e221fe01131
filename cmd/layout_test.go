package cmd

import (
	"os"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/lithammer/dedent"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/cmd/cli"
)

// checkLayout checks that grouping and wrapping have lost nothing.
func checkLayout(t *testing.T, c *cobra.Command, help string) {
	t.Helper()
	for line := range strings.Lines(help) {
		line = strings.TrimRight(line, "\n")
		copied := strings.Contains(c.Example, line) || strings.HasPrefix(line, "  "+c.CommandPath())
		if utf8.RuneCountInString(line) > 80 && !copied && len(strings.Fields(line)) > 1 {
			t.Errorf("wider than 80 columns: %s", line)
		}
	}
	if c.HasExample() && strings.Index(help, "\nExamples:\n") > strings.Index(help, "\nUsage:\n") {
		t.Error("the examples follow the usage")
	}
	if strings.Contains(help, "docs/") {
		t.Error("the help cites the manual, which a user of the binary lacks")
	}
	words := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	want := strings.Split(c.Long, "\n")
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if _, usage := pflag.UnquoteUsage(f); !f.Hidden {
			want = append(want, "--"+f.Name, usage)
		}
	})
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			want = append(want, sub.Name()+" "+sub.Short)
		}
	}
	all := words(help)
	for _, text := range want {
		if !strings.Contains(all, words(text)) {
			t.Errorf("the help lacks %q", text)
		}
	}
}

func TestClusterHelpHasTheExampleFile(t *testing.T) {
	data, err := os.ReadFile("../docs/examples/stacked.yaml")
	if err != nil {
		t.Fatal(err)
	}
	_, want, _ := strings.Cut(string(data), "\n") // without its comment
	_, got, _ := strings.Cut(newCluster(&cli.Program{}).Long, ":\n\n")
	if got = dedent.Dedent(got); got != want {
		t.Errorf("the help has\n%s\nwant\n%s", got, want)
	}
}
