package cluster

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/config/textfile"
)

// specForCompletion returns nil if there is no usable file. It contacts no host.
func (f *flags) specForCompletion() *cluster.Spec {
	file := f.config
	if file == "" {
		file, _, _ = findFile()
	}
	data, err := textfile.ReadRaw(file, textfile.MaxSize)
	if err != nil {
		return nil
	}
	s, _ := cluster.Load(file, filepath.Dir(file), data)
	return s
}

// completeHosts completes the name of a host, in a list after each comma.
func (f *flags) completeHosts(_ *cobra.Command, _ []string, typed string) (list []string, _ cobra.ShellCompDirective) {
	before := typed[:strings.LastIndex(typed, ",")+1]
	if s := f.specForCompletion(); s != nil {
		for _, h := range s.Hosts {
			if strings.HasPrefix(before+h.Name, typed) && !slices.Contains(strings.Split(before, ","), h.Name) {
				list = append(list, cobra.CompletionWithDesc(before+h.Name, string(h.Role)+", "+h.Address.String()))
			}
		}
	}
	return list, cobra.ShellCompDirectiveNoFileComp
}

// completeHostFlags lets a shell complete those flags of a command that name hosts.
func (f *flags) completeHostFlags(c *cobra.Command) {
	for _, name := range []string{"host", "limit", "lost", "node"} {
		_ = c.RegisterFlagCompletionFunc(name, f.completeHosts) // the command may not have it
	}
}
