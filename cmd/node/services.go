package node

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/node"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

// NewServices returns the commands hactl services.
func NewServices(h *cli.Program) *cobra.Command {
	return cli.Group("services", "Check and update hactl's systemd services on this machine",
		newServicesFollow(h), newServicesStatus(h), newServicesUpdate(h))
}

func newServicesStatus(h *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show whether hactl's services on this machine work",
		Long: cli.Text(`
			Show the systemd services that run hactl on this machine. The exit code is 1 if
			one has failed, is stopped or overdue, or runs a file that other users can change.
			Unlike hactl status, this also works on workers, etcd hosts and load balancers.
		`),
		Example: "  hactl services status\n",
		RunE: h.Runs(func(c *cobra.Command, _ []string, _ render.Renderer) (render.Result, error) {
			return node.ServicesStatus(c.Context(), h.App)
		}),
	}
}

func newServicesUpdate(h *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "update",
		Short: "Make the services on this machine run this hactl",
		Long: cli.Text(`
			Copy this hactl to /opt/hactl-services/hactl, which the services run, and restart
			those that run a previous copy. Units that run another file are migrated, and keep
			their manual changes. If only root can change the file of this hactl, the services
			follow its later updates automatically.
		`),
		Example: "  hactl services update\n",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			return node.ServicesUpdate(c.Context(), h.App, r.Event)
		}),
	}
}

func newServicesFollow(h *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "follow FILE",
		Short: "Update the services from an installed hactl, as the unit does",
		Long: cli.Text(`
			Wait until FILE is completely written, check that only root can change it, and run
			FILE services update. The unit hactl-update.service runs this command when the
			installed hactl changes.
		`),
		Example: "  hactl services follow /usr/bin/hactl\n",
		Args:    cli.Arguments(1, 1, "the file of the installed hactl", "to use this one: hactl services update"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			return node.ServicesFollow(c.Context(), h.App, cli.Absolute(args[0]), r.Event)
		}),
	}
}
