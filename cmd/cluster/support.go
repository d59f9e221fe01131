package cluster

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newSupport(h *cli.Program) *cobra.Command {
	f := &flags{}
	return f.register(&cobra.Command{
		Use:   "support FILE",
		Short: "Collect the state and logs of all hosts for a bug report",
		Long: cli.Text(`
			Run hactl node support on every host, and write the answers into a tar.gz file. It
			works without a quorum; a host that does not answer is noted. Keys are left out,
			and what looks like a token or a password is redacted.
		`),
		Example: "  hactl cluster support support.tar.gz",
		Args:    cli.Arguments(1, 1, "the file to write"),
		RunE: f.runs(h, func(ctx context.Context, in cluster.Input, args []string) (render.Result, error) {
			return cluster.Support(ctx, in, cli.Absolute(args[0]))
		}),
	}, cli.Vars{"limit": &f.Limit, "recipient": &f.Recipients})
}
