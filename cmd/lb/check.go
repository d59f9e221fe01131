package lb

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/lb"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newCheck(h *cli.Program) *cobra.Command {
	in := lb.CheckInput{}
	c := &cobra.Command{
		Use:   "check ADDRESS[:PORT]",
		Short: "Check the address that clients use for the API",
		Long: cli.Text(`
			Connect to an address several times, as clients of the API do, and report what is
			wrong with it and how to fix it. Nothing is changed and no secret is sent.

			Results and their exit codes:
			  0  good             every known API server is reached through the address
			  0  single-balancer  (warning) a second load balancer was not found
			  0  backend-down     (warning) an API server does not answer, not even directly
			  0  unverified       (warning) the CA is not known, so it was not checked
			  0  cuts-slow        (warning) the load balancer closes the connections of a slow API
			                      server: seen in this host's haproxy.cfg, or during --failover
			  0  cuts-idle        (warning) this host's HAProxy or nginx closes silent connections too soon
			  1  name-missing     the certificates are not valid for the address: add the SAN
			  1  bad-certificate  clients reject a certificate of the cluster's CA for another reason
			  1  backend-missing  an API server is up but gets no connections
			  1  not-ready        an API server that is not ready gets connections
			  1  slow-failover    clients were cut off for longer than 5 s
			  1  no-api-server, expired, unreachable
			  3  refused          nothing listens, as expected before hactl init
			  3  nothing-behind   a load balancer listens without an API server, as expected
			                      before hactl init
			  4  timeout          the load balancer cannot reach its nodes, or packets are lost
			  5  other-ca         the API server of another cluster answers

			The API servers are taken from --server, from the cluster, or from the load
			balancer that hactl set up on this host. The CA is taken from --ca-cert-hash,
			--ca-file, --kubeconfig or this node.
		`),
		Example: cli.Examples(`
			hactl lb check lb.example.com:6443

			# Measure what clients notice while you switch a load balancer off
			hactl lb check 10.0.0.100 --balancer 10.0.0.98,10.0.0.99 --failover 60s
		`),
		Args: cli.Arguments(1, 1, "exactly one address"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			in.Address, in.CAFile, in.Kubeconfig = args[0], cli.Absolute(in.CAFile), cli.Absolute(in.Kubeconfig)
			return lb.Check(c.Context(), h.App, in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"balancer of lb check": &in.Balancers, "ca-cert-hash of lb check": &in.CAHashes, "ca-file": &in.CAFile,
		"failover": &in.Failover, "kubeconfig of lb check": &in.Kubeconfig, "server of lb check": &in.Servers,
	})
	return c
}
