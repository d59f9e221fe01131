// Package bootstrap has the commands that make a machine a node: hactl node prepare, init and join.
package bootstrap

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

// NewInit returns the command hactl init.
func NewInit(h *cli.Program) *cobra.Command {
	f := &initFlags{}
	c := &cobra.Command{
		Use:   "init",
		Short: "Create a cluster with this node as its first control plane",
		Long: cli.Text(`
			Create a cluster with this node as its first control plane.

			The phases run in order. Each phase first checks what exists and leaves
			unchanged what is already correct. If a run fails, run the same command
			again: it continues where it stopped.
		`) + "\nPhases:\n" + cli.PhaseList(bootstrap.InitPhases()),
		Example: cli.Examples(`
			# Behind a load balancer, ready for further control planes
			hactl init --control-plane-endpoint lb.example.com:6443 --upload-certs

			# Without a load balancer: the control planes share a virtual address
			hactl init --control-plane-endpoint 10.0.0.100:16443 --virtual-ip 10.0.0.100/24 --upload-certs

			# With one secret for all nodes
			hactl token generate --shared >secret
			hactl init --control-plane-endpoint lb.example.com:6443 --shared-secret-file secret

			# From a kubeadm configuration file
			hactl init --config cluster.yaml

			# Show what would be done
			hactl init --control-plane-endpoint lb.example.com:6443 --dry-run
		`),
		RunE: h.Runs(f.run(h)),
	}
	f.register(c.Flags())
	c.AddCommand(newInitPhases(h, f))
	return c
}

// newInitPhases is `hactl init phase …`.
func newInitPhases(h *cli.Program, f *initFlags) *cobra.Command {
	takes := cli.Positional{Example: " --config cluster.yaml"}
	c := cli.NewPhases(h, "init", takes, bootstrap.InitPhases(), []string{"config", "dry-run"}, f.registerAlone, f.run)
	c.Long = cli.Text(`
		Run a single phase of init.

		A phase needs only its own inputs; if one is missing, the error names it and
		the phase that creates it. Without --config, settings that are not given as
		flags are read from the cluster, and from what runs on this node. If there is
		no cluster yet, or it does not answer, they have their defaults.
	`)
	return c
}

// run returns the function that runs init, or only the given phase.
func (f *initFlags) run(h *cli.Program, only ...string) cli.Use {
	return func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
		in, err := f.input(c.Flags(), h)
		if err != nil {
			return nil, err
		}
		in.Only = only
		if f.printManifest {
			result, err := bootstrap.AddonManifest(c.Context(), h.App, in, r.Event)
			return result, cli.Placed(err, f.docs)
		}
		result, err := bootstrap.Init(c.Context(), h.App, in, r.Title, r.Event)
		if err == nil {
			repair.RememberIfProven(c.Context(), h.App, result.Check)
		}
		return result, cli.Placed(err, f.docs)
	}
}
