package etcd

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newSnapshotGet(h *cli.Program) *cobra.Command {
	var in etcd.SnapshotGetInput
	open, storage := &cli.OpenFlags{}, &app.S3{}
	c := &cobra.Command{
		Use:   "get FILE [KIND|KIND/NAME]...",
		Short: "Print objects of a snapshot, for kubectl create",
		Long: cli.Text(`
			Print objects as a snapshot has them, to bring them back without an outage. This
			reads a temporary copy below /var/tmp, and changes nothing. It works best on a
			control plane, whose keys, KMS plugins and API server it may need.
		`) + "\n\n" + cli.ObjectsHelp,
		Example: cli.Examples(`
			hactl etcd snapshot get monday.snapshot --namespace shop | kubectl create -f -
			hactl etcd snapshot get monday.snapshot secret/password --namespace shop --identity key.txt
		`),
		Args: cli.Arguments(1, cli.AnyNumber, "a snapshot", "see which there are: hactl etcd snapshot list"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (_ render.Result, err error) {
			if err := cli.OneInput(open.Files()...); err != nil {
				return nil, err
			}
			if in.Passphrase, in.Identities, err = open.Key(c.Context(), h); err != nil {
				return nil, err
			}
			in.File = cli.Location(args[0])
			in.Kinds = args[1:]
			return etcd.SnapshotGet(c.Context(), h.With(*storage), in, r.Event)
		}),
	}
	h.PrintsObjects(c)
	cli.Describe(c.Flags(), cli.Vars{"namespace of snapshot get": &in.Namespace})
	open.Register(c.Flags())
	cli.DescribeS3(c, storage)
	return c
}
