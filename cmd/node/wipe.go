package node

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/node"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newNodeWipe(h *cli.Program) *cobra.Command {
	var in node.WipeInput
	var created string
	c := &cobra.Command{
		Use:   "wipe",
		Short: "Delete what a removed host has of its cluster (run by hactl cluster)",
		Long: cli.Text(`
			Delete the cluster's data, and hactl's copies of keys and credentials, on a control
			plane or an etcd host that has left. hactl cluster apply runs it with --begin before
			the removal, and without once the other hosts work: it does not ask them itself.

			Snapshots, retired encryption keys and the data that a recovery has given up stay,
			and are listed. On a host whose removal has not begun, it deletes nothing, and only
			lists the backups and old data that there are.
		`),
		Example: "  hactl node wipe --dry-run",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (_ render.Result, err error) {
			if created != "" {
				if in.Cluster.Created, err = time.Parse(time.RFC3339, created); err != nil {
					return nil, cli.Usage("--created is not a time", "for example: --created 2030-01-02T03:04:05Z")
				}
			}
			return node.Wipe(c.Context(), h.App, in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"begin of node wipe": &in.Begin, "spare of node wipe": (*cli.Repeated)(&in.Spare), "snapshot-dir of node wipe": &in.SnapshotDir,
		"etcd-cluster of node wipe": &in.Cluster.EtcdID, "created of node wipe": &created, "dry-run": &in.DryRun,
	})
	return c
}
