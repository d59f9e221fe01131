package cluster

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newCheck(h *cli.Program) *cobra.Command {
	f := &flags{}
	var o cluster.CheckOptions
	c := &cobra.Command{
		Use:   "check",
		Short: "Prove that pods run, reach each other and resolve names",
		Long: cli.Text(`
			Run hactl check with traffic from every node of the file: its test pod tries other
			pods, a new Service, cluster DNS and the API. Nodes that are not in the file, or do
			not answer, are checked as far as the API and their kubelets can.

			A failure names the nodes, the path, and the causes that these hosts show. The exit
			code is 1 if a path is broken, or if a rule of the cluster prevents its check.
		`),
		Example: cli.Examples(`
			hactl cluster check
		`),
		RunE: f.runs(h, func(ctx context.Context, in cluster.Input, _ []string) (render.Result, error) {
			return cluster.Check(ctx, in, o)
		}),
	}
	return f.register(c, cli.Vars{
		"node of check": &o.Nodes, "namespace of check": &o.Namespace, "image of check": &o.Image, "timeout of check": &o.Limit,
	})
}
