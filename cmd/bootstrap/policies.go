package bootstrap

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

// NewNetworkPolicies returns the command hactl node network-policies.
func NewNetworkPolicies(h *cli.Program) *cobra.Command {
	var in bootstrap.PoliciesInput
	c := &cobra.Command{
		Use:   "network-policies on|off|unset|clean",
		Short: "Enforce the cluster's NetworkPolicies, or stop that",
		Long: cli.Text(`
			Run this on a control plane of a cluster with hactl's flannel.

			on installs kube-router's policy controller, once each ready node has its image and
			the kernel's parts. It accepts the traffic of pods ahead of the hosts' own filter
			rules. If the check fails with it, it is removed again.

			off removes it with its rules. unset does the same, and lets status ask for a choice.
			clean removes only the rules of a controller that is gone, as after a restore.
		`),
		Example: "  hactl node network-policies on",
		Args:    cli.Arguments(1, 1, "on, off, unset or clean"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			in.To = args[0]
			return bootstrap.SwitchPolicies(c.Context(), h.App, in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"kube-router-version": &in.Version, "skip-check of network-policies": &in.SkipCheck})
	return c
}
