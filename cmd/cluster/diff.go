package cluster

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newDiff(h *cli.Program) *cobra.Command {
	f := &flags{}
	var o cluster.DiffOptions
	c := &cobra.Command{
		Use:   "diff [NAME...]",
		Short: "Show, adopt or revert manual changes on all nodes",
		Long: cli.Text(`
			Run hactl diff on the nodes, and show each manual change once, with the hosts that
			have it. Also name the copied files that differ, and the fields of manifests that
			others have changed. The exit code is 1 if something differs. To see what apply
			would change, use hactl cluster plan.

			--adopt keeps the nodes' changes, even across upgrades. --drop reverts them, on one
			node after the other. Both show a plan and ask, and leave copied files and
			manifests alone. NAME is a file or an object.
		`),
		Example: cli.Examples(`
			hactl cluster diff
			hactl cluster diff --adopt --host cp-1 /etc/kubernetes/manifests/kube-scheduler.yaml
			hactl cluster diff --drop
		`),
		Args: cli.Arguments(0, cli.AnyNumber, "any number of names"),
		RunE: f.runs(h, func(ctx context.Context, in cluster.Input, args []string) (render.Result, error) {
			if o.Adopt && o.Drop {
				return nil, cli.Usage("--adopt and --drop exclude each other", "adopt some changes by name first, then drop the others")
			}
			o.Names = args
			return cluster.Diff(ctx, in, o)
		}),
	}
	return f.register(c, cli.Vars{
		"adopt": &o.Adopt, "drop": &o.Drop, "all of diff": &o.All, "host of cluster diff": &o.Hosts,
		"yes of cluster": &f.yes, "allow-outage": &f.AllowOutage, "skip-check of repair": &f.SkipCheck,
	})
}
