// Package lb has the commands hactl lb.
package lb

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/app/lb"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
)

// New returns the commands about load balancers.
func New(h *cli.Program) *cobra.Command {
	return cli.Group("lb", "Set up and check load balancers for the control planes",
		newRender(h), newInstall(h), newSync(h), newCheck(h), newAgent(h))
}

// lbFlags describe a load balancer.
type lbFlags struct {
	in                           lb.Input
	endpoint, config, otherPorts string
}

func (f *lbFlags) register(s *pflag.FlagSet) {
	cli.Describe(s, cli.Vars{
		"balancer": &f.in.Balancers, "config of lb": &f.config, "endpoint": &f.endpoint, "priority": &f.in.Priority,
		"server": &f.in.Servers, "state": &f.in.State,
	})
	f.registerShared(s)
}

// registerShared adds the flags that lb sync takes as well: the settings of the
// file other than its servers, and the virtual address that all hosts share.
func (f *lbFlags) registerShared(s *pflag.FlagSet) {
	cli.Describe(s, cli.Vars{
		"bind-port": &f.in.BindPort, "check": &f.in.Check, "interface": &f.in.Interface,
		"kubeconfig of lb": &f.in.Kubeconfig, "router-id": &f.in.RouterID, "unicast": &f.in.Unicast,
		"virtual-ip of lb": &f.in.VirtualIP, "other-ports": &f.otherPorts,
	})
}

// input makes the use case's input.
func (f *lbFlags) input(program string, r render.Renderer, h *cli.Program) (in lb.Input, err error) {
	p := &cli.Parser{}
	in = f.in
	in.Program, in.Endpoint, in.Kubeconfig = program, p.HostPort("--endpoint", f.endpoint), cli.Absolute(in.Kubeconfig)
	in.OtherPorts = p.Ports("--other-ports", f.otherPorts)
	if program == "keepalived" && in.OtherPorts != "" {
		p.Add("--other-ports", "has no effect with keepalived", "use it with haproxy or nginx")
	}
	if len(p.Problems) > 0 {
		return in, &config.InvalidError{Problems: p.Problems}
	}
	if f.config != "" {
		in.Config, err = h.InitFile(f.config, r)
	}
	return in, err
}

func newRender(h *cli.Program) *cobra.Command {
	f := &lbFlags{}
	c := &cobra.Command{
		Use:   "render haproxy|keepalived|nginx",
		Short: "Print the configuration file of a load balancer",
		Long: cli.Text(`
			Print the configuration file of a load balancer, without changing anything.

			The API servers are taken from --server, from the cluster that --kubeconfig
			refers to, or from the file that hactl wrote on this host. HAProxy sends
			connections to an API server only while its /readyz reports ready; nginx only
			checks that a connection can be opened. Keepalived moves a virtual address
			between hosts that each run HAProxy.
		`),
		Example: cli.Examples(`
			hactl lb render haproxy --server cp-1=10.0.0.11:6443 --server cp-2=10.0.0.12:6443

			# On both of two hosts: the first holds the address while it can
			hactl lb render keepalived --virtual-ip 10.0.0.100/24 --balancer 10.0.0.98,10.0.0.99
		`),
		ValidArgs: lb.Programs(),
		Args:      cli.OneOf("program", lb.Programs()),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			in, err := f.input(args[0], r, h)
			if err != nil {
				return nil, err
			}
			return lb.Render(c.Context(), h.App, in, r.Event)
		}),
	}
	f.register(c.Flags())
	return c
}
