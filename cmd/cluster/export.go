package cluster

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newExport(h *cli.Program) *cobra.Command {
	return cli.Group("export", "Let Ansible or cloud-init manage the workers", newExportAnsible(h), newExportCloudInit(h))
}

func newExportAnsible(h *cli.Program) *cobra.Command {
	f := &flags{}
	c := &cobra.Command{
		Use:   "ansible DIRECTORY",
		Short: "Write an inventory and a playbook that joins and upgrades workers",
		Long: cli.Text(`
			Create DIRECTORY with an inventory of the file's hosts, the playbook workers.yaml,
			hactl and the workers' files. No host is contacted. List further workers in the
			group kube_node of an inventory of your own.
		`),
		Example: "  hactl cluster export ansible workers",
		Args:    cli.Arguments(1, 1, "the directory to create"),
		RunE: f.runs(h, func(ctx context.Context, in cluster.Input, args []string) (render.Result, error) {
			return cluster.ExportAnsible(ctx, in, cli.Absolute(args[0]))
		}),
	}
	f.registerFile(c)
	cli.Describe(c.Flags(), cli.Vars{"node-binary": &f.binaries})
	return c
}

func newExportCloudInit(h *cli.Program) *cobra.Command {
	f := &flags{}
	var data cluster.CloudInitInput
	return f.register(&cobra.Command{
		Use:   "cloud-init",
		Short: "Print user data with which new machines join as workers",
		Long: cli.Text(`
			Create a bootstrap token that expires, and print user data that downloads hactl,
			verifies it, prepares the machine and joins it under its host name. Anyone who can
			read the user data can add a worker until the token expires.
		`),
		Example: "  hactl cluster export cloud-init --hactl-url https://example.com/hactl",
		RunE: f.runs(h, func(ctx context.Context, in cluster.Input, _ []string) (render.Result, error) {
			text, err := cluster.ExportCloudInit(ctx, in, data)
			return cli.Credential{"userData": text}, err
		}),
	}, cli.Vars{"hactl-url": &data.URL, "arch of cloud-init": &data.Arch, "ttl of cloud-init": &data.TTL})
}
