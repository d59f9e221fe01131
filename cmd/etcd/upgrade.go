package etcd

import (
	"github.com/spf13/cobra"
	"strings"

	"github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/textfile"
)

func newUpgrade(h *cli.Program) *cobra.Command {
	var in etcd.UpgradeInput
	var sums string
	c := &cobra.Command{
		Use:   "upgrade VERSION",
		Short: "Take this etcd host one step towards a version",
		Long: cli.Text(`
			Take the member of this etcd host one step towards VERSION. By etcd's rules, all
			members get a late patch release before any gets the next minor version. So run
			the command on each etcd host in turn, until it names no remaining member. An
			earlier release of the same minor version is a rollback.

			It saves a snapshot first, and restarts the member only while the others keep the
			quorum. A member that does not work gets its previous release back, as long as
			that can read the data. After an interruption, run the same command again.

			For stacked etcd, use hactl upgrade etcd.
		`),
		Example: cli.Examples(`
			hactl etcd upgrade 3.7.5 --dry-run
			hactl etcd upgrade 3.7.5
		`),
		Args: cli.Arguments(1, 1, "the version of etcd", "for example: hactl etcd upgrade 3.7.5"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			in.Version, in.CRISocket = args[0], config.SocketURL(in.CRISocket)
			if !strings.Contains(in.Mirror, "://") {
				in.Mirror = cli.Absolute(in.Mirror)
			}
			if sums != "" {
				text, err := h.ReadInput(sums)
				if err != nil {
					return nil, err
				}
				if in.Checksums = strings.TrimSpace(string(textfile.Decode(text))); in.Checksums == "" {
					return nil, cli.Usage(cli.Name(sums)+" is empty", "fill it with the output of sha256sum for the release files")
				}
			}
			return etcd.Upgrade(c.Context(), h.App, in, r.Title, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"mirror": &in.Mirror, "checksum-file": &sums, "cri-socket of etcd": &in.CRISocket, "no-snapshot": &in.NoSnapshot, "dry-run": &in.DryRun,
		"fallback of etcd upgrade": &in.Fallback,
	})
	return c
}
