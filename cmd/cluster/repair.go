package cluster

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newRepair(h *cli.Program) *cobra.Command {
	f := &flags{}
	var dryRun bool
	c := &cobra.Command{
		Use:   "repair",
		Short: "Find what is damaged, and repair it",
		Long: cli.Text(`
			Examine all hosts and the cluster's objects, show the causes and a plan, ask, run
			hactl node repair where it is needed, and end with the check. A lost shared key is
			copied from another control plane, and a machine that was reset joins again. It
			also works while the API is down.

			A lost quorum, a dead machine, a changed address, a full disk and a dead webhook
			are left to you, each with its evidence and a fix. The exit code is then 1.
		`),
		Example: cli.Examples(`
			hactl cluster repair
		`),
		RunE: f.runs(h, func(ctx context.Context, in cluster.Input, _ []string) (render.Result, error) {
			return cluster.Repair(ctx, in, dryRun)
		}),
	}
	return f.register(c, cli.Vars{
		"yes of cluster": &f.yes, "limit": &f.Limit, "allow-outage": &f.AllowOutage, "bundle": &f.bundle,
		"dry-run of cluster repair": &dryRun, "skip-check of repair": &f.SkipCheck,
	})
}
