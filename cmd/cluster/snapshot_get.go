package cluster

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newSnapshotGet(h *cli.Program) *cobra.Command {
	f := &flags{}
	var snapshot snapshotFlags
	var which cluster.Selection
	c := &cobra.Command{
		Use:   "get FILE|NAME|latest [KIND|KIND/NAME]...",
		Short: "Print objects of a snapshot, for kubectl create",
		Long: cli.Text(`
			Print objects as a local file or a stored snapshot has them, to bring them back
			without an outage. A control plane reads a temporary copy, and changes nothing.
			It gets the key as for hactl cluster snapshot verify.
		`) + "\n\n" + cli.ObjectsHelp,
		Example: cli.Examples(`
			hactl cluster snapshot get latest --namespace shop | kubectl create -f -
			hactl cluster snapshot get latest deployment/web secrets --namespace shop
			hactl cluster snapshot get monday.snapshot clusterrole/auditor --identity key.txt
		`),
		Args: cli.Arguments(1, cli.AnyNumber, "a snapshot", "see which there are: hactl cluster snapshot list"),
		RunE: f.runs(h, func(ctx context.Context, in cluster.Input, args []string) (render.Result, error) {
			snapshot.file = args[0]
			which.Kinds = args[1:]
			from, err := f.readSnapshot(ctx, h, snapshot)
			if err != nil {
				return nil, err
			}
			return cluster.GetObjects(ctx, in, from, which)
		}),
	}
	h.PrintsObjects(c)
	return f.register(c, cli.Vars{
		"namespace of snapshot get": &which.Namespace, "passphrase-file": &snapshot.passphraseFile, "identity": &snapshot.identity,
	})
}
