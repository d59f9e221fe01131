package node

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/node"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newNodeDrain(h *cli.Program) *cobra.Command {
	var in node.DrainInput
	var dryRun bool
	c := &cobra.Command{
		Use:   "drain [NAME...]",
		Short: "Cordon a node and evict its pods",
		Long: cli.Text(`
			Cordon this node and evict its pods, which deletes their emptyDir volumes. On a
			control plane, NAME selects another node. If the drain fails, the cordon is
			lifted; otherwise hactl node resume on that node lifts it.

			The drain first asks whether the pods can come back, and names each workload
			that will be down. It is refused, with exit code 5, if replacements would not be
			admitted, if replicas have no room elsewhere, or if a pod has no controller. The
			last ready pod of a workload stays until another one is ready, and
			PodDisruptionBudgets are respected. A worker cannot see other nodes, so it is
			best drained from a control plane. With --dry-run, you can name several nodes.
		`),
		Example: cli.Examples(`
			hactl node drain worker-1

			# What would the removal of two workers do to the applications?
			hactl node drain worker-1 worker-2 --leaving worker-1,worker-2 --dry-run
		`),
		Args: cli.Arguments(0, cli.AnyNumber, "the names of nodes"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			if slices.Contains(args, "") {
				return nil, cli.Usage("the name of the node is empty", "leave it out to drain this node")
			}
			in.Names = args
			if dryRun {
				return node.ForecastDrain(c.Context(), h.App, in)
			}
			return node.Drain(c.Context(), h.App, in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"drain-timeout": &in.Limit, "dry-run of node drain": &dryRun, "leaving": &in.Leaving,
		"allow-disruption": &in.Consent.AllowDisruption, "evict-unmanaged": &in.Consent.EvictUnmanaged,
		"except": &in.Consent.Exceptions, "remember": &in.Remember,
	})
	return c
}

func newNodeAwaitWorkloads(h *cli.Program) *cobra.Command {
	var in node.AwaitInput
	c := &cobra.Command{
		Use:   "await-workloads [FILE]",
		Short: "Wait until the workloads of a drained node are back",
		Long: cli.Text(`
			Wait until each workload has as many ready pods as it had before a drain, or as
			it wants now. FILE is the JSON output of hactl node drain --dry-run from before
			that drain, or - for standard input. Without it, wait for all drains that were
			run with --remember. Run this on a control plane.
		`),
		Example: "  hactl node await-workloads before.json",
		Args:    cli.Arguments(0, 1, "at most one file"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (_ render.Result, err error) {
			in.Remembered = len(args) == 0
			if !in.Remembered {
				in.Forecast, err = h.ReadInput(args[0])
			}
			if err != nil {
				return nil, err
			}
			return node.Await(c.Context(), h.App, in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"drain-timeout of await-workloads": &in.Limit, "except": &in.Consent.Exceptions,
		"allow-disruption of await-workloads": &in.Consent.AllowDisruption,
	})
	return c
}
