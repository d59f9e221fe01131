package lb

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/lb"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newInstall(h *cli.Program) *cobra.Command {
	f := &lbFlags{}
	in := lb.InstallInput{}
	c := &cobra.Command{
		Use:   "install haproxy|keepalived|nginx",
		Short: "Set up a load balancer on this host",
		Long: cli.Text(`
			Set up a load balancer on this host. Its packages must already be installed.

			The load balancer validates the new file first. Then the file is replaced
			atomically, the service is reloaded without dropping connections, and a test
			request is sent through it. If that fails, the file is rolled back. You can run
			the same command again; what is already correct is left unchanged.

			A file that hactl did not write, or that was changed since, is replaced only
			with --force, which keeps a copy. The unchanged file of a package is replaced
			without it.
		`) + "\nPhases:\n" + cli.PhaseList(lb.InstallPhases()),
		Example: cli.Examples(`
			# On both of two hosts
			hactl lb install haproxy --endpoint 10.0.0.100:6443 \
			  --server cp-1=10.0.0.11:6443 --server cp-2=10.0.0.12:6443 --server cp-3=10.0.0.13:6443
			hactl lb install keepalived --endpoint 10.0.0.100:6443 --balancer 10.0.0.98,10.0.0.99

			# Keep following the control planes that join and leave
			hactl lb install haproxy --endpoint 10.0.0.100:6443 --kubeconfig /etc/hactl/lb.conf --sync
		`),
		ValidArgs: lb.Programs(),
		Args:      cli.OneOf("program", lb.Programs()),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (_ render.Result, err error) {
			if in.Input, err = f.input(args[0], r, h); err != nil {
				return nil, err
			}
			return lb.Install(c.Context(), h.App, in, r.Title, r.Event)
		}),
	}
	f.register(c.Flags())
	cli.Describe(c.Flags(), cli.Vars{
		"dry-run": &in.DryRun, "force of lb install": &in.Force, "skip-phases of lb install": &in.Skip,
		"sync": &in.Sync,
	})
	return c
}
