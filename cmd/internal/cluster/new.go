package cluster

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newNew(h *cli.Program) *cobra.Command {
	var in cluster.NewInput
	c := &cobra.Command{
		Use:   "new HOST...",
		Short: "Print the file for a new cluster",
		Long: cli.Text(`
			Print a commented file for a new cluster. Each HOST is [NAME=][USER@]ADDRESS,
			and the control planes come first. No host is contacted.
		`),
		Example: cli.Examples(`
			hactl cluster new 10.0.0.11 10.0.0.12 10.0.0.13 10.0.0.21 --virtual-ip 10.0.0.100/24 >cluster.yaml

			# One machine
			hactl cluster new box=admin@10.0.0.11 >cluster.yaml
		`),
		Args: cli.Arguments(1, cli.AnyNumber, "at least one host"),
		RunE: h.Runs(func(_ *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			in.Hosts = args
			file, err := cluster.New(in)
			if err != nil {
				return nil, err
			}
			cli.Warn(r, file.Warnings...)
			return file, nil
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"control-planes": &in.ControlPlanes, "virtual-ip of cluster new": &in.VirtualIP,
		"control-plane-endpoint of cluster new": &in.Endpoint, "kubernetes-version of cluster new": &in.Version,
	})
	return c
}
