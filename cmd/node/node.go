// Package node has the commands hactl node and hactl services.
package node

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/node"
	"github.com/hactl/hactl/app/status"
	"github.com/hactl/hactl/cmd/bootstrap"
	"github.com/hactl/hactl/cmd/check"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/cmd/repair"
	"github.com/hactl/hactl/cmd/upgrade"
)

// New returns the commands hactl node, of which some belong to other use cases.
func New(h *cli.Program) *cobra.Command {
	return cli.Group("node", "Manage the nodes of the cluster",
		newNodeApprove(h), newNodeAwaitWorkloads(h), newNodeDrain(h), newNodeFacts(h), newNodeHold(h), newNodeReboot(h),
		newNodeRemove(h), newNodeResume(h), newNodeSetAddress(h), newNodeStop(h), newNodeSupport(h), newNodeAdoptKubelet(h),
		newNodeReload(h), newNodeConfigure(h), newNodeUpdate(h), newNodeChart(h), newNodeWipe(h),
		bootstrap.NewPrepare(h), bootstrap.NewNetworkPolicies(h), check.NewTryNetwork(h), upgrade.NewRefresh(h),
		repair.New(h), repair.NewRemember(h), repair.NewChanges(h))
}

func newNodeApprove(h *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "approve",
		Short: "Approve the certificate requests of joining nodes (run by systemd)",
		Long: cli.Text(`
			Approve or deny the certificates of kubelets that join with a bootstrap token, until
			it is stopped. In a cluster with nodeIdentity: strict, the unit
			hactl-node-approver.service runs this command on each control plane; one of them
			decides at a time. A certificate is approved if no node has its name yet, or if
			the request proves that it comes from the machine of that node.

			With profile: hardened, it also approves the serving certificates of kubelets,
			unless they have a name or an address that belongs to something else.
		`),
		Example: "  hactl node approve",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			return node.Approve(c.Context(), h.App, cli.Lines(c, h, r))
		}),
	}
}

func newNodeRemove(h *cli.Program) *cobra.Command {
	in := node.RemoveInput{}
	c := &cobra.Command{
		Use:   "remove NAME",
		Short: "Remove a lost node from the cluster",
		Long: cli.Text(`
			Remove a lost node from the cluster: its etcd member, its Node object and its
			leases. Run this on any working control-plane node. For an etcd member that has
			never started, NAME can also be its peer address.

			For a node that is running, use hactl reset on that node instead; removing it
			from here requires --force. A removal that would cost etcd its quorum is always
			refused. The output says how many members can fail, before and after. After an
			interruption, run the same command again.
		`) + "\nPhases:\n" + cli.PhaseList(node.RemovePhases()),
		Example: cli.Examples(`
			# After the machine of cp-2 was lost
			hactl node remove cp-2

			# Show what would be done
			hactl node remove cp-2 --dry-run
		`),
		Args: cli.Arguments(1, 1, "exactly one node: each removal is checked against the nodes that remain", "see which there are: hactl status"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			in.Name, in.Kubeconfig = args[0], cli.Absolute(in.Kubeconfig)
			return node.Remove(c.Context(), h.App, in, r.Title, r.Event)
		}),
	}
	c.ValidArgsFunction = cli.CompleteArguments(1, func(ctx context.Context) (map[string]string, error) {
		names := map[string]string{}
		status, err := status.Status(ctx, h.App, status.Input{Kubeconfig: cli.Absolute(in.Kubeconfig)})
		if err == nil {
			for _, n := range status.Nodes.Items {
				names[n.Name] = n.Reason
			}
		}
		return names, err
	})
	cli.Describe(c.Flags(), cli.Vars{"dry-run": &in.DryRun, "force of node remove": &in.Force, "powered-off of node remove": &in.PoweredOff})
	cli.NodeKubeconfig(c, &in.Kubeconfig)
	return c
}
