package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// lookalikes are commands that sound alike. The help of each one lists the others.
var lookalikes = [][]string{
	{"upgrade etcd", "etcd upgrade"},
	{"node configure", "node refresh", "node reload", "node update"},
	{"apply", "upgrade apply", "cluster apply"},
	{"status", "etcd status", "cluster status"},
	{"node repair", "recover", "cluster repair", "cluster recover"},
}

// lookalikesOf returns a list that is empty for most commands.
func lookalikesOf(c *cobra.Command) list {
	others := list{title: "Similar commands"}
	own := strings.TrimPrefix(c.CommandPath(), c.Root().Name()+" ")
	for _, names := range lookalikes {
		if !slices.Contains(names, own) {
			continue
		}
		for _, name := range names {
			other, _, err := c.Root().Find(strings.Fields(name))
			if err == nil && other != c {
				others.rows = append(others.rows, row{"  " + other.CommandPath(), other.Short})
			}
		}
	}
	return others
}
