// Package status has the command hactl status.
package status

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/status"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/internal/faults"
)

// New returns the command hactl status.
func New(h *cli.Program) *cobra.Command {
	var kubeconfig string
	var skipDiff, objects bool
	var timeout time.Duration
	c := &cobra.Command{
		Use:   "status",
		Short: "Show cluster health and what needs attention",
		Long: cli.Text(`
			Show the health of the cluster as seen from this control-plane node: nodes;
			etcd members with their roles, lag and alarms, and how many of them can fail;
			each API server and the control-plane endpoint; this node's certificates;
			clocks; bootstrap tokens (never their secrets) and uploaded certificates. It also
			names the damage of this node and of the cluster's objects, which hactl node
			repair fixes. If all is in order, it is brief; -v 1 adds the details.

			All checks run at the same time and take at most three seconds; give a slow
			cluster more with --timeout. The command also works without quorum and while
			this node's API server is down: a check that cannot be made says why. Nothing
			is changed.

			The exit code is 1 if something needs attention. Each finding comes with a fix.
		`),
		Example: cli.Examples(`
			hactl status

			# For scripts and monitoring
			hactl status -o json
		`),
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			if timeout < time.Second || timeout > time.Hour {
				return nil, faults.CodeUsage.Fault("--timeout must be between 1s and 1h, not "+timeout.String(), nil, "for example: hactl status --timeout 30s")
			}
			s, err := status.Status(c.Context(), h.App, status.Input{
				Kubeconfig: cli.Absolute(kubeconfig), ManualChanges: !skipDiff, Diagnose: !skipDiff || objects, OnlyObjects: objects, Timeout: timeout,
			})
			if err != nil {
				return nil, err
			}
			s.Brief = !cli.IsVerbose(c)
			return s, nil
		}),
	}
	cli.NodeKubeconfig(c, &kubeconfig)
	cli.Describe(c.Flags(), cli.Vars{"skip-diff": &skipDiff, "timeout of status": &timeout, "diagnose-objects": &objects})
	c.Flags().Lookup("diagnose-objects").Hidden = true // hactl cluster asks each host for its own damage
	return c
}
