// Package certs has the commands hactl certs and hactl kubeconfig.
package certs

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/token"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

// New returns the commands about certificates.
func New(h *cli.Program) *cobra.Command {
	c := cli.Group("certs", "Manage certificates", newGenerateCSR(h), newExport(h), newImport(h), newVerify(h), newExpiration(h), newAuto(h), newRenew(h), newRestore(h), newRotateCA(h), &cobra.Command{
		Use:   "certificate-key",
		Short: "Generate a key for uploaded certificates",
		Long: cli.Text(`
			Generate a key for the certificates that init --upload-certs stores in the
			cluster: 32 random bytes, printed as 64 hexadecimal digits.
		`),
		Example: cli.Examples(`
			hactl certs certificate-key > key
			hactl init --upload-certs --certificate-key-file key
		`),
		RunE: h.Runs(func(*cobra.Command, []string, render.Renderer) (render.Result, error) {
			return cli.Credential{"certificateKey": token.NewCertificateKey().Reveal()}, nil
		}),
	})
	c.Aliases = []string{"certificates"}
	return c
}
