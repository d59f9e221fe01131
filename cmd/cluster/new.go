package cluster

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/internal/workflow"
)

func newNew(h *cli.Program) *cobra.Command {
	var in cluster.NewInput
	var mirror string
	c := &cobra.Command{
		Use:   "new HOST...",
		Short: "Print the file for a new cluster",
		Long: cli.Text(`
			Print a commented file for a new cluster. Each HOST is [NAME=][USER@]ADDRESS,
			and the control planes come first. No host is contacted. Without a version, hactl
			looks up the newest patch release.
		`),
		Example: cli.Examples(`
			hactl cluster new 10.0.0.11 10.0.0.12 10.0.0.13 10.0.0.21 --virtual-ip 10.0.0.100/24 >cluster.yaml

			# One machine
			hactl cluster new box=admin@10.0.0.11 >cluster.yaml
		`),
		Args: cli.Arguments(1, cli.AnyNumber, "at least one host"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			in.Hosts = args
			file, err := cluster.New(in)
			if err == nil && in.Version == "" { // only for valid arguments
				if in.Version, err = bootstrap.DefaultVersion(c.Context(), h.App, mirror, func(e workflow.Event) { cli.Warn(r, e.Reason) }); err == nil {
					file, err = cluster.New(in)
				}
			}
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
		"name of cluster new": &in.Name, "recipient of cluster new": &in.Recipient, "ssh-port": &in.SSHPort, "mirror of cluster new": &mirror,
	})
	return c
}
