package lb

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/lb"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newAgent(h *cli.Program) *cobra.Command {
	c := cli.Group("agent", "Let the kubelet use the API servers without a load balancer",
		newAgentInstall(h), newAgentRemove(h), newAgentRun(h), &cobra.Command{
			Use:   "status",
			Short: "Show the API servers that the local balancer uses",
			Long: cli.Text(`
				Show whether the local balancer runs and the kubelet uses it, and whether each API
				server is ready, seen from this node. The exit code is 1 if the kubelet cannot
				reach the cluster through it.
			`),
			Example: "  hactl lb agent status",
			RunE: h.Runs(func(c *cobra.Command, _ []string, _ render.Renderer) (render.Result, error) {
				return lb.AgentStatus(c.Context(), h.App)
			}),
		})
	c.Long = cli.Text(`
		Let the kubelet of this node reach any API server that works, without a load
		balancer in between: a systemd service, hactl-lb-agent.service, listens on the
		loopback address and forwards connections to the API servers of the cluster.
		The kubelet of a control plane uses the API server of its own node as long as
		that works.
	`)
	return c
}

func newAgentInstall(h *cli.Program) *cobra.Command {
	in := lb.AgentInput{}
	c := &cobra.Command{
		Use:   "install",
		Short: "Install the local balancer on this node, and let the kubelet use it",
		Long: cli.Text(`
			Install the local balancer on this node, and let the kubelet use it. The kubelet
			restarts, the pods of the node keep running. If the kubelet does not reach the
			cluster through the local balancer within a minute, the change is rolled back.
		`),
		Example: "  hactl lb agent install",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			return lb.Agent(c.Context(), h.App, in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"bind-port of lb agent": &in.Port, "dry-run": &in.DryRun})
	return c
}

func newAgentRemove(h *cli.Program) *cobra.Command {
	in := lb.AgentInput{Remove: true}
	c := &cobra.Command{
		Use:     "remove",
		Short:   "Point the kubelet at its previous address and remove the local balancer",
		Example: "  hactl lb agent remove",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			return lb.Agent(c.Context(), h.App, in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"dry-run": &in.DryRun})
	return c
}

func newAgentRun(h *cli.Program) *cobra.Command {
	var port uint16
	var endpoint string
	var prefer bool
	c := &cobra.Command{
		Use:   "run",
		Short: "Run the local balancer in the foreground (run by systemd)",
		Long: cli.Text(`
			Forward connections from a loopback port to the cluster's API servers until
			stopped, using the kubelet's credentials to query them. The unit
			hactl-lb-agent.service runs this command.
		`),
		Example: "  hactl lb agent run --endpoint lb.example.com:6443",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			return lb.AgentRun(c.Context(), h.App, port, endpoint, prefer, cli.Lines(c, h, r))
		}),
	}
	cli.Required(c, &endpoint, "endpoint of lb agent run")
	cli.Describe(c.Flags(), cli.Vars{"bind-port of lb agent": &port, "prefer-endpoint": &prefer})
	return c
}
