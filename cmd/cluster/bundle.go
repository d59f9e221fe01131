package cluster

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newBundle(h *cli.Program) *cobra.Command {
	f := &flags{}
	var in cluster.BundleInput
	c := &cobra.Command{
		Use:   "bundle FILE",
		Short: "Download a cluster's software for hosts without Internet access",
		Long: cli.Text(`
			Download and verify the release files and images that the cluster needs, and write
			them into FILE for hactl cluster apply --bundle. No host is contacted. Packages of
			the distribution are not included.
		`),
		Example: cli.Examples(`
			hactl cluster bundle software.zip

			# For an upgrade, with every version on the way
			hactl cluster bundle upgrade.zip --from v1.35.4
		`),
		Args: cli.Arguments(1, 1, "the file to write"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			if err := f.read(c, h, r); err != nil {
				return nil, err
			}
			if in.File = cli.Absolute(args[0]); !strings.Contains(in.Mirror, "://") {
				in.Mirror = cli.Absolute(in.Mirror)
			}
			return cluster.Bundle(c.Context(), f.Spec, in, r.Event)
		}),
	}
	f.registerFile(c)
	cli.Describe(c.Flags(), cli.Vars{
		"arch of cluster bundle": &in.Archs, "from of cluster bundle": &in.From,
		"mirror": &in.Mirror, "registry-mirror of cluster bundle": &in.RegistryMirror,
	})
	return c
}
