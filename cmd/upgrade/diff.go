package upgrade

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/upgrade"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

// NewDiff returns the command hactl diff.
func NewDiff(h *cli.Program) *cobra.Command {
	var in upgrade.DiffInput
	c := &cobra.Command{
		Use:   "diff [NAME...]",
		Short: "Show, adopt or revert manual changes",
		Long: cli.Text(`
			Compare this node and the cluster's objects with the recorded configuration: files,
			certificates, static pods, the kubelet, units, load balancers, addons and RBAC
			permissions. The configuration is in the ConfigMaps kubeadm-config and
			kubelet-config. The exit code is 1 if something differs.

			--adopt keeps the differences, even across upgrades; image versions cannot be
			adopted. --drop reverts them and restarts the affected components gracefully.

			NAME is a file or an object, as named in the JSON output.
		`),
		Example: cli.Examples(`
			hactl diff

			hactl diff --adopt /etc/kubernetes/manifests/kube-apiserver.yaml

			# Revert everything, including adopted changes
			hactl diff --drop --all
		`),
		Args: cli.Arguments(0, cli.AnyNumber, "any number of names"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			if in.Adopt && in.Drop {
				return nil, cli.Usage("--adopt and --drop exclude each other", "adopt some changes by name first, then drop the others")
			}
			in := in
			in.Names, in.Kubeconfig = args, cli.Absolute(in.Kubeconfig)
			return upgrade.Diff(c.Context(), h.App, in, r.Title, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"adopt": &in.Adopt, "drop": &in.Drop, "all of diff": &in.All, "allow-outage": &in.AllowOutage, "kubeconfig of upgrade": &in.Kubeconfig,
	})
	return c
}
