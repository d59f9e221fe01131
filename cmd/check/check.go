// Package check has the commands that send real traffic: hactl check and node try-network.
package check

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/check"
	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

// New returns the command hactl check.
func New(h *cli.Program) *cobra.Command {
	var in check.Input
	c := &cobra.Command{
		Use:   "check",
		Short: "Prove that pods run, reach each other and resolve names",
		Long: cli.Text(`
			Prove that the cluster works by using it, whatever its pod network. A pause pod
			starts on each node; hactl enters the one on this node and sends traffic from it to
			the other pods, a new Service, cluster DNS and the API. The API servers fetch each
			pod's log and connect to it, and the other nodes' kubelets try the endpoint and the
			Services. On a worker, only that node is checked.

			No image is pulled. The test objects are removed at the end, and expire if hactl is
			killed. The result says what was not checked; hactl cluster check sends traffic from
			every node. A check that passes records this machine, and one that fails shows what has
			changed since.

			The exit code is 1 if a path is broken, or if a rule of the cluster prevents its check.
		`),
		Example: cli.Examples(`
			hactl check

			# One node, with the policies of a namespace
			hactl check --node worker-1 --namespace shop
		`),
		Args: cli.Arguments(0, 0, "no arguments"),
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			in.Kubeconfig = cli.Absolute(in.Kubeconfig)
			return repair.Check(c.Context(), h.App, in, r.Event)
		}),
	}
	registerCheck(c, &in)
	c.AddCommand(newCheckStart(h), newCheckProbe(h), newCheckFinish(h), newCheckPodNetwork(h))
	return c
}

func registerCheck(c *cobra.Command, in *check.Input) {
	cli.NodeKubeconfig(c, &in.Kubeconfig)
	cli.Describe(c.Flags(), cli.Vars{
		"node of check": &in.Only, "namespace of check": &in.Namespace, "image of check": &in.Image, "timeout of check": &in.Limit,
	})
}

func newCheckStart(h *cli.Program) *cobra.Command {
	var in check.Input
	c := &cobra.Command{
		Use:   "start",
		Short: "Start the test pods and leave them (run by hactl cluster)",
		Long: cli.Text(`
			Start the test pods, and try the paths from the API servers. The pods stay until
			hactl check finish, or until they expire after a few minutes.
		`),
		Example: "  hactl check start --probed cp-1,worker-1 -o jsonpath={} >started.json",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			in.Kubeconfig = cli.Absolute(in.Kubeconfig)
			return check.Start(c.Context(), h.App, in, r.Event)
		}),
	}
	registerCheck(c, &in)
	cli.Describe(c.Flags(), cli.Vars{"probed": &in.Probed, "skip-kubelets": &in.SkipKubelets})
	return c
}

func newCheckProbe(h *cli.Program) *cobra.Command {
	var in check.Input
	c := &cobra.Command{
		Use:   "probe",
		Short: "Send traffic from this node's test pod (run by hactl cluster)",
		Long: cli.Text(`
			Send traffic from this node's test pod, and list each path. Standard input is the
			result of hactl check start, in JSON. A broken path does not change the exit code.
		`),
		Example: "  hactl check probe <started.json",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			started, err := h.ReadInput("-")
			if err != nil {
				return nil, err
			}
			return check.Probe(c.Context(), h.App, in, started, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"timeout of check": &in.Limit, "restart-proxy": &in.RestartProxy})
	return c
}

func newCheckFinish(h *cli.Program) *cobra.Command {
	var in check.Input
	c := &cobra.Command{
		Use:     "finish ID",
		Short:   "Remove the test pods of a check (run by hactl cluster)",
		Long:    "Remove the objects that hactl check start has created.\n",
		Example: "  hactl check finish hactl-check-k3v7qa",
		Args:    cli.Arguments(1, 1, "the ID of a check"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			in.Kubeconfig = cli.Absolute(in.Kubeconfig)
			return cli.Single{"removed": args[0]}, check.Finish(c.Context(), h.App, in, args[0], r.Event)
		}),
	}
	cli.NodeKubeconfig(c, &in.Kubeconfig)
	cli.Describe(c.Flags(), cli.Vars{"namespace of check": &in.Namespace})
	return c
}

func newCheckPodNetwork(h *cli.Program) *cobra.Command {
	var in check.Input
	c := &cobra.Command{
		Use:   "pod-network",
		Short: "Wait for the pods of the pod network (run by hactl cluster)",
		Long: cli.Text(`
			Wait until each DaemonSet that writes a CNI configuration runs its latest pods on
			all nodes that are up. An operator gets 25 s to begin a rollout.
		`),
		Example: "  hactl check pod-network --timeout 10m",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			in.Kubeconfig = cli.Absolute(in.Kubeconfig)
			if err := check.AwaitPodNetwork(c.Context(), h.App, in, r.Event); err != nil {
				return nil, err
			}
			return cli.Single{"podNetwork": "rolled out"}, nil
		}),
	}
	cli.NodeKubeconfig(c, &in.Kubeconfig)
	cli.Describe(c.Flags(), cli.Vars{"timeout of check pod-network": &in.Limit})
	return c
}

// NewTryNetwork returns the command hactl node try-network.
func NewTryNetwork(h *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "try-network",
		Short: "Try the ports between new hosts (run by hactl cluster)",
		Long: cli.Text(`
			Listen on the ports of this host's role, and send to the other hosts. Standard input
			has a line of JSON with the ports and the hosts; an empty line starts the sending, and
			the end of the input ends the listening. Nothing is changed.
		`),
		Example: "  (cat order.json; sleep 2; echo; sleep 10) | hactl node try-network",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			return check.TryNetwork(c.Context(), h.App, h.In, r.Event)
		}),
	}
}
