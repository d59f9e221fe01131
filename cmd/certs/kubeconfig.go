package certs

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

// NewKubeconfig returns the commands hactl kubeconfig.
func NewKubeconfig(h *cli.Program) *cobra.Command {
	return cli.Group("kubeconfig", "Manage kubeconfig files", newKubeconfigUser(h))
}

func newKubeconfigUser(h *cli.Program) *cobra.Command {
	var file, kubeconfig, token string
	in := certs.UserInput{}
	c := &cobra.Command{
		Use:   "user",
		Short: "Print a kubeconfig file for a user",
		Long: cli.Text(`
			Print a kubeconfig file for a user, with a client certificate signed by the
			cluster's CA on this control-plane node, or with a token. RBAC decides what the
			user may do; the organizations are the user's groups.

			The endpoint, the name and the certificates directory of the cluster are read
			from --config or, without it, from the cluster.
		`),
		Example: cli.Examples(`
			hactl kubeconfig user --client-name jane --org developers > jane.conf

			# With a token, which is not visible in the process list
			hactl kubeconfig user --client-name ci --token - < token > ci.conf
		`),
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (_ render.Result, err error) {
			if err := cli.OneInput(file, token); err != nil {
				return nil, err
			}
			if in.Token, err = cli.TypedSecret(token, h); err != nil {
				return nil, err
			}
			if f := c.Flags().Lookup("kubeconfig"); file != "" && f.Changed && f.Annotations[cli.SettingSource] == nil {
				return nil, cli.Usage("--kubeconfig has no effect together with --config, because the cluster is not asked", "leave one of them out")
			}
			if file != "" {
				if in.Config, err = h.InitFile(file, r); err != nil {
					return nil, err
				}
			}
			in.Access = (&cli.AccessFlags{Kubeconfig: kubeconfig}).Access()
			data, err := certs.UserKubeconfig(c.Context(), h.App, in, r.Event)
			return h.DatedKubeconfig(data.Reveal(), "hactl kubeconfig user --client-name NAME"), err
		}),
	}
	cli.Required(c, &in.Name, "client-name")
	cli.Describe(c.Flags(), cli.Vars{
		"config": &file, "kubeconfig of kubeconfig user": &kubeconfig, "org": &in.Organizations,
		"token of kubeconfig user": &token, "validity-period": &in.Validity,
	})
	return c
}
