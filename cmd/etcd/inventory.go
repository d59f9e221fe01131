package etcd

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newInventory(h *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "inventory",
		Short: "Count the pods of each Node in this machine's data",
		Long: cli.Text(`
			Count the pods of each Node in the data of this machine's etcd member, or in its
			SQL datastore. With --output json, the result has their UIDs. Pods that are about
			to be deleted are left out.

			The command needs neither an API server nor a quorum, and changes nothing. It
			needs room for a copy of the database in /var/tmp. hactl cluster recover runs it
			to find the pods that must end before that data is served.
		`),
		Example: "  hactl etcd inventory",
		RunE: h.Runs(func(c *cobra.Command, _ []string, _ render.Renderer) (render.Result, error) {
			return etcd.Inventory(c.Context(), h.App)
		}),
	}
}
