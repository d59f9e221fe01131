package bootstrap

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

// NewJoin returns the command hactl join.
func NewJoin(h *cli.Program) *cobra.Command {
	f := &joinFlags{}
	c := &cobra.Command{
		Use:   "join" + endpointArg.Usage,
		Short: "Join this node to a cluster, as a worker or a control plane",
		Long: cli.Text(`
			Join this node to a cluster, as a worker or, with --control-plane, as an
			additional control plane.

			The endpoint is the address of the control plane, as host:port. To get the
			complete command, run one of these on a control-plane node:
			  hactl token create --print-join-command
			  hactl token create --control-plane

			The phases run in order. Each phase first checks what exists and leaves
			unchanged what is already correct. If a run fails, run the same command
			again: it continues where it stopped. Several nodes can join at the same
			time; they wait for each other where etcd accepts only one at a time.
		`) + "\nPhases:\n" + cli.PhaseList(bootstrap.JoinPhases()),
		Example: cli.Examples(`
			# A worker
			hactl join lb.example.com:6443 --token xxxxxx.xxxxxxxxxxxxxxxx \
			  --discovery-token-ca-cert-hash sha256:…

			# A control plane; the key is printed by hactl init --upload-certs
			hactl join lb.example.com:6443 --token xxxxxx.xxxxxxxxxxxxxxxx \
			  --discovery-token-ca-cert-hash sha256:… \
			  --control-plane --certificate-key-file key

			# With the secret that the cluster was created with
			hactl join lb.example.com:6443 --shared-secret-file secret --control-plane

			# From a kubeadm configuration file
			hactl join --config join.yaml
		`),
		Args: endpointArg.Check,
		RunE: h.Runs(f.run(h)),
	}
	f.register(c.Flags())
	c.AddCommand(cli.NewPhases(h, "join", endpointArg, bootstrap.JoinPhases(), joinPhaseFlags, f.register, f.run))
	return c
}

var endpointArg = cli.Positional{
	Usage:   " [endpoint]",
	Check:   cli.Arguments(0, 1, "at most one endpoint"),
	Example: " --config join.yaml",
}

// joinPhaseFlags are the flags that all phases of join take: how to find the
// cluster, and what this node is.
var joinPhaseFlags = []string{
	"apiserver-advertise-address", "apiserver-bind-port", "config", "control-plane", "discovery-file", "discovery-token",
	"discovery-token-ca-cert-hash", "discovery-token-unsafe-skip-ca-verification", "dry-run", "node-name", "shared-secret-file",
	"tls-bootstrap-token", "token", "token-file",
}

// run returns the function that runs join, or only the given phase.
func (f *joinFlags) run(h *cli.Program, only ...string) cli.Use {
	return func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
		in, err := f.input(c.Flags(), strings.Join(args, ""), h)
		if err != nil {
			return nil, err
		}
		in.Only = only
		result, err := bootstrap.Join(c.Context(), h.App, in, r.Title, r.Event)
		if err == nil {
			repair.RememberIfProven(c.Context(), h.App, result.Check)
		}
		return result, f.placed(err)
	}
}
