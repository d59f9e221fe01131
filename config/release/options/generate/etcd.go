package main

import (
	"context"
	"slices"
	"strings"

	"github.com/hactl/hactl/config/release/options"
)

// etcd tries each flag of the help and of other versions. The help is written by hand: it
// leaves out some flags, and names others that are gone.
func (p programs) etcd(ctx context.Context, others []string) map[string][]string {
	help := p.run(ctx, options.Etcd, "--help")
	flags := append(matches(`\s--([a-z][\w.-]*\w)`, help), others...)
	slices.Sort(flags)
	flags = slices.DeleteFunc(slices.Compact(flags), func(name string) bool {
		// The second flag ends the program in any case.
		return strings.Contains(p.run(ctx, options.Etcd, "--"+name+"=", "--no-such-flag"), "not defined: -"+name+"\n")
	})
	return map[string][]string{options.Etcd: flags, options.EtcdGates: matches(gateInHelp, help)}
}
