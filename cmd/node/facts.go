package node

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/node"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/internal/nodeinfo"
)

func newNodeFacts(h *cli.Program) *cobra.Command {
	var in node.FactsInput
	c := &cobra.Command{
		Use:   "facts [FILE...]",
		Short: "Describe this machine without asking the cluster",
		Long: cli.Text(`
			Describe this machine: its role, its cluster's CA, versions, boot, etcd data and
			load balancer, and the SHA-256 sum of each FILE. It changes nothing and works on
			bare and broken machines. What cannot be read is listed under problems.
		`),
		Example: "  hactl node facts -o jsonpath={.role}",
		Args:    cli.Arguments(0, cli.AnyNumber, "any number of files"),
		RunE: h.Runs(func(c *cobra.Command, args []string, _ render.Renderer) (render.Result, error) {
			for _, file := range args {
				in.Files = append(in.Files, cli.Absolute(file))
			}
			if !in.Diagnose.Valid() || in.Diagnose == nodeinfo.ScopeCluster {
				return nil, cli.Usage("--diagnose is neither host nor load-balancer", "for example: --diagnose host")
			}
			return node.Facts(c.Context(), h.App, in)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"etcd-log": &in.EtcdLog, "diagnose": (*string)(&in.Diagnose), "software of node facts": &in.Software,
		"etcd-data": &in.EtcdData, "ignore-preflight-errors": &in.IgnorePreflight, "room of node facts": &in.Room,
	})
	c.Flags().Lookup("ignore-preflight-errors").Hidden = true // it only passes on this machine's settings
	return c
}

func newNodeSupport(h *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "support",
		Short: "Print this machine's state and logs for a bug report",
		Long: cli.Text(`
			Print this machine's facts, status, manifests and recent logs. It works without a
			quorum. Keys and kubeconfigs are left out, and what looks like a token or a
			password is redacted. Names and addresses remain: read it before you share it.
		`),
		Example: "  hactl node support > support.txt",
		RunE: h.Runs(func(c *cobra.Command, _ []string, _ render.Renderer) (render.Result, error) {
			return node.Support(c.Context(), h.App)
		}),
	}
}
