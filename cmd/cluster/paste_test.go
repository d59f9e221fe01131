package cluster

import (
	"testing"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/cmd/cli"
)

func TestAdviceGetsTheFlagsThatItNeeds(t *testing.T) {
	t.Chdir(t.TempDir())
	root := &cobra.Command{Use: "hactl"}
	root.AddCommand(New(&cli.Program{}))
	for _, c := range []struct{ variable, config, advice, want string }{
		{"", "a b.yaml", "mend it: hactl cluster repair", "mend it: hactl cluster repair --config 'a b.yaml'"},
		{"", "a.yaml", "hactl cluster ssh cp-1 -- df, then hactl cluster apply --lost cp-1",
			"hactl cluster ssh --config a.yaml cp-1 -- df, then hactl cluster apply --config a.yaml --lost cp-1"},
		{"", "a.yaml", "hactl cluster snapshot save and wait", "hactl cluster snapshot save --config a.yaml and wait"},
		{"", "a.yaml", "hactl cluster apply --config b.yaml", "hactl cluster apply --config b.yaml"},
		{"", "a.yaml", "run the same hactl cluster command again", "run the same hactl cluster command again"},
		{"a.yaml", "a.yaml", "hactl cluster repair", "hactl cluster repair"},
		{"b.yaml", "a.yaml", "hactl cluster repair", "hactl cluster repair --config a.yaml"},
	} {
		t.Setenv(fileVariable, c.variable)
		if got := (&flags{config: c.config}).completer(root).text(c.advice); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
