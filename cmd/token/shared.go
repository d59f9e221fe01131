package token

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/token"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
)

func newShow(h *cli.Program, access *cli.AccessFlags) *cobra.Command {
	var file string
	var workers bool
	c := &cobra.Command{
		Use:   "show",
		Short: "Show what is derived from the shared secret",
		Long: cli.Text(`
			Show the bootstrap token and the certificate key that are derived from the shared
			secret, and kubeadm's join commands with them.

			The shared secret is also shown with the hash of the cluster's CA, so that a node
			checks the CA before it uses the secret, and in a form for workers only.
		`),
		Example: cli.Examples(`
			hactl token show --shared --shared-secret-file secret

			# A secret that cannot join control planes
			hactl token show --shared --shared-secret-file secret --workers-only >worker-secret
		`),
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			var secret config.Secret
			if err := h.SecretFlag(c.Flags(), "shared-secret-file", &secret); err != nil {
				return nil, err
			}
			if secret == "" {
				return nil, cli.Usage("--shared-secret-file is missing", "name the file with the secret: the cluster does not have it", "or replace the secret by a new one: hactl token rotate --shared")
			}
			v, err := token.ShowShared(c.Context(), h.App, access.Access(), secret, r.Event)
			if err == nil && workers {
				return cli.Credential{"workerSecret": v.ForWorkers}, nil
			}
			return v, err
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"shared": new(bool), "shared-secret-file": &file, "workers-only": &workers})
	return c
}

func newRotate(h *cli.Program, access *cli.AccessFlags) *cobra.Command {
	var secret app.SharedSecret
	c := &cobra.Command{
		Use:   "rotate",
		Short: "Replace the shared secret, or extend its lifetime",
		Long: cli.Text(`
			Replace the shared secret; previous ones stop working. Without a file, a new secret
			is generated and printed. Given the current secret, the command only restarts its
			lifetime. Nodes that have joined are not affected.

			This also works on a cluster that was created without a shared secret. It uploads
			the certificates of this node, which must be a control plane.
		`),
		Example: cli.Examples(`
			hactl token rotate --shared >new-secret

			# Let nodes join for another day
			hactl token rotate --shared --shared-secret-file secret
		`),
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			if shared, _ := c.Flags().GetBool("shared"); !shared {
				return nil, cli.Usage("--shared=false leaves nothing else to rotate", "to replace a token: hactl token create, then hactl token delete")
			}
			if err := h.SecretFlag(c.Flags(), "shared-secret-file", &secret.Value); err != nil {
				return nil, err
			}
			return token.RotateShared(c.Context(), h.App, access.Access(), secret, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"shared": new(bool), "shared-secret-file of token rotate": &secret.File, "shared-secret-ttl": &secret.TTL,
		"allow-weak-shared-secret": &secret.AllowWeak,
	})
	return c
}
