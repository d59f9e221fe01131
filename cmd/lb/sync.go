package lb

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/lb"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newSync(h *cli.Program) *cobra.Command {
	f := &lbFlags{}
	in := lb.SyncInput{}
	c := &cobra.Command{
		Use:   "sync haproxy|nginx",
		Short: "Keep the load balancer's list of API servers up to date",
		Long: cli.Text(`
			Keep the list of API servers of this host's load balancer up to date with the
			endpoints of the cluster's Service default/kubernetes: a control plane gets
			connections once it has joined, and no more once it has left.

			The file is written and the service reloaded only when the list changes. While
			the cluster does not answer, the list is left unchanged; it is never emptied. The
			file must have been written by hactl lb install, with the same ports and --check.
			The unit that hactl lb install --sync installs runs this command.
		`),
		Example: cli.Examples(`
			# Until it is stopped
			hactl lb sync haproxy --kubeconfig /etc/hactl/lb.conf

			# Once
			hactl lb sync haproxy --kubeconfig /etc/hactl/lb.conf --once
		`),
		ValidArgs: []string{"haproxy", "nginx"},
		Args:      cli.OneOf("program", []string{"haproxy", "nginx"}),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (_ render.Result, err error) {
			if in.Input, err = f.input(args[0], r, h); err != nil {
				return nil, err
			}
			return lb.Sync(c.Context(), h.App, in, cli.Lines(c, h, r))
		}),
	}
	f.registerShared(c.Flags())
	cli.Describe(c.Flags(), cli.Vars{"once": &in.Once, "own-server": &f.in.OwnServer})
	return c
}
