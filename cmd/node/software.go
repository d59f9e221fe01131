package node

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/node"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newNodeConfigure(h *cli.Program) *cobra.Command {
	var file string
	var dryRun bool
	c := &cobra.Command{
		Use:   "configure",
		Short: "Give this machine the settings of a cluster's file",
		Long: cli.Text(`
			Set this machine's proxy, packages, modules, sysctls, registries and kubelet
			flags. What an earlier run has set and the input lacks is undone, except that
			packages stay installed and modules loaded. Everything else is left alone.
		`),
		Example: `  echo 'sysctls: {vm.swappiness: "10"}' | hactl node configure --config - --dry-run`,
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			data, err := h.ReadInput(file)
			if err != nil {
				return nil, err
			}
			in, err := node.ReadSettings(data)
			if err != nil {
				return nil, err
			}
			in.DryRun = dryRun
			h.UseProxy(in.ProxyEnviron())
			return node.Configure(c.Context(), h.App, in, r.Event)
		}),
	}
	cli.Required(c, &file, "config of node configure")
	cli.Describe(c.Flags(), cli.Vars{"dry-run": &dryRun})
	return c
}

func newNodeUpdate(h *cli.Program) *cobra.Command {
	var in node.UpdateInput
	var sources cli.SourceFlags
	c := &cobra.Command{
		Use:   "update NAME=VERSION...",
		Short: "Update containerd, runc, the CNI plugins, flannel or kube-router",
		Long: cli.Text(`
			Replace the containerd, runc or cni-plugins that hactl has installed on this
			node. Containers keep running; for another minor version of containerd or runc,
			the node is drained. If no pod starts afterwards, the previous binaries come back.

			On a control plane, flannel=VERSION or kube-router=VERSION updates the whole
			cluster: one node first, then the others. If a pod fails, the previous version comes back.
			With its present version, flannel only gets the rules for its tunnel that it
			lacks, and the choice of --route-to-pods-from.
		`),
		Example: cli.Examples(`
			hactl node update containerd=v2.3.9 runc=v1.5.4
			hactl node update --rollback
		`),
		Args: cli.Arguments(0, cli.AnyNumber, "any number of versions"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			from, err := sources.Read(h)
			if err != nil {
				return nil, err
			}
			in.Versions, in.Mirror, in.Checksums = args, from.Mirror, from.Checksums
			return node.Update(c.Context(), h.App, in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"mirror": &sources.Mirror, "checksum-file": &sources.ChecksumFile, "rollback of node update": &in.Rollback,
		"drain-timeout": &in.DrainLimit, "skip-drain of node update": &in.SkipDrain, "max-unavailable": &in.MaxUnavailable,
		"allow-disruption": &in.Consent.AllowDisruption, "evict-unmanaged": &in.Consent.EvictUnmanaged,
		"except": &in.Consent.Exceptions, "if-unavailable": &in.IfUnavailable,
		"route-to-pods-from of node update": &in.Routes,
	})
	return c
}

func newNodeChart(h *cli.Program) *cobra.Command {
	var in node.ChartInput
	var sources cli.SourceFlags
	var values string
	c := &cobra.Command{
		Use:   "chart NAME [ARCHIVE]",
		Short: "Install or upgrade a Helm chart from a control plane",
		Long: cli.Text(`
			Install or upgrade a release with hactl's own copy of helm, and wait until it is
			ready. A failed upgrade is rolled back, but to another version of the chart only
			with --allow-downgrade. A revision that a killed run has left
			pending is discarded. The chart gets back the fields that it sets, whoever has
			changed them. Nothing is ever uninstalled.
		`),
		Example: "  hactl node chart metrics-server metrics-server-3.13.0.tgz --namespace kube-system",
		Args:    cli.Arguments(1, 2, "the name of the release and the chart's archive"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			from, err := sources.Read(h)
			if err == nil && values != "" {
				in.Values, err = h.ReadInput(values)
			}
			if err != nil {
				return nil, err
			}
			in.Name, in.Mirror, in.Checksums = args[0], from.Mirror, from.Checksums
			if len(args) == 2 {
				in.Archive = cli.Absolute(args[1])
			}
			return node.Chart(c.Context(), h.App, in, r.Event)
		}),
	}
	cli.Required(c, &in.Namespace, "namespace")
	cli.Describe(c.Flags(), cli.Vars{
		"values": &values, "origin": &in.Origin, "timeout of node chart": &in.Limit,
		"no-wait": &in.NoWait, "rollback-to": &in.RollbackTo, "allow-downgrade of node chart": &in.AllowDowngrade,
		"mirror": &sources.Mirror, "checksum-file": &sources.ChecksumFile,
	})
	return c
}
