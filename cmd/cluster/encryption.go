package cluster

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newEncryption(h *cli.Program) *cobra.Command {
	return cli.Group("encryption", "Encrypt Secrets at rest, and rotate the key, on all control planes",
		newEncryptionStatus(h),
		newEncryptionChange(h, cluster.EnableEncryption, "Encrypt the cluster's Secrets at rest"),
		newEncryptionChange(h, cluster.RotateEncryption, "Replace the encryption key on all control planes"),
		newEncryptionChange(h, cluster.DisableEncryption, "Store the cluster's Secrets without encryption again"))
}

func newEncryptionStatus(h *cli.Program) *cobra.Command {
	f := &flags{}
	return f.register(&cobra.Command{
		Use:   "status",
		Short: "Show the encryption keys of each control plane",
		Long: cli.Text(`
			Run hactl encryption status on all control planes. The exit code is 1 if one of
			them needs attention or does not answer.
		`),
		Example: cli.Examples(`
			hactl cluster encryption status
		`),
		RunE: f.runs(h, func(ctx context.Context, in cluster.Input, _ []string) (render.Result, error) {
			return cluster.EncryptionStatus(ctx, in)
		}),
	}, nil)
}

func newEncryptionChange(h *cli.Program, action cluster.EncryptionAction, short string) *cobra.Command {
	f, change := &flags{}, cluster.EncryptionChange{Action: action}
	c := &cobra.Command{
		Use:   string(action),
		Short: short,
		Long: cli.Text(`
			Run hactl encryption ` + string(action) + ` on one control plane after the other, through
			all stages. After an interruption, run the same command again.
		`),
		Example: cli.Examples(`
			hactl cluster encryption ` + string(action) + `
		`),
		RunE: f.runs(h, func(ctx context.Context, in cluster.Input, _ []string) (render.Result, error) {
			return cluster.ChangeEncryption(ctx, in, change)
		}),
	}
	return f.register(c, cli.Vars{
		"yes of cluster": &f.yes, "allow-outage": &f.AllowOutage, "allow-downgrade": &f.AllowDowngrade, "rollback of encryption": &change.Rollback,
		"skip-check of cluster": &f.SkipCheck,
	})
}
