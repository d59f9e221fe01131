package node

import (
	"cmp"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/node"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
)

func newNodeSetAddress(h *cli.Program) *cobra.Command {
	in, from, moves := node.AddressInput{}, "", ""
	c := &cobra.Command{
		Use:   "set-address ADDRESS",
		Short: "Repair a node after an IP address has changed",
		Long: cli.Text(`
			Repair a control plane whose machine has a new IP address. Run this on that
			machine. It replaces the old address in certificates, manifests, kubeconfigs, the
			kubelet's settings, etcd's member list and the cluster's configuration. Manual
			changes, keys and data stay, and the files are backed up first.

			If the old address was the cluster's endpoint, run the command on all other nodes
			afterwards, with --from. After an interruption, run the same command again.
		`) + "\nPhases:\n" + cli.PhaseList(node.AddressPhases()),
		Example: cli.Examples(`
			# On the control plane that has moved from 10.0.0.11 to 10.0.0.17
			hactl node set-address 10.0.0.17

			# Then on each node that reached the cluster at 10.0.0.11
			hactl node set-address 10.0.0.17 --from 10.0.0.11
		`),
		Args: cli.Arguments(1, 1, "exactly one address: the new one", "see which this machine has: ip address"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			p := &cli.Parser{}
			in.To, in.From = p.Address("ADDRESS", args[0]), p.Address("--from", from)
			if len(p.Problems) > 0 {
				return nil, &config.InvalidError{Problems: p.Problems}
			}
			if moves != "" {
				list, err := h.ReadInput(moves)
				if err != nil {
					return nil, err
				}
				in.Moves = cmp.Or(string(list), "[]")
			}
			return node.SetAddress(c.Context(), h.App, in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"dry-run": &in.DryRun, "from of node set-address": &from, "moves": &moves})
	return c
}
