package certs

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newExport(h *cli.Program) *cobra.Command {
	f, seal := &certsFlags{}, &cli.SealFlags{}
	in := certs.ExportInput{}
	c := &cobra.Command{
		Use:   "export",
		Short: "Export the certificates that another control plane needs to join",
		Long: cli.Text(`
			Export exactly the certificates and keys that a control plane needs to join: the
			CAs of the cluster, of the front proxy and of etcd, and the service account
			keys. With an external etcd, export etcd's CA certificate and the client
			certificate with its key instead of etcd's CA. Certificates that each node
			creates for itself are not included. Everything is verified before it is
			written. If hactl encrypts the cluster's Secrets, their keys are included, too.

			The archive is encrypted in the age format (https://age-encryption.org/v1), with
			a passphrase, which is read from the terminal, or for the recipients' public
			keys. Other files that the control plane's settings refer to, such as your own
			EncryptionConfiguration, are listed, or included with --include-extra-files.
		`),
		Example: cli.Examples(`
			hactl certs export
			scp hactl-certs.age cp-2:

			# Without a passphrase, for a key that age-keygen generated on the other node
			hactl certs export --recipient age1…

			# Unencrypted, to be copied over ssh and then deleted
			hactl certs export --directory certs-for-cp-2
		`),
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (_ render.Result, err error) {
			if err := seal.Consistent(c, f.config); err != nil {
				return nil, err
			}
			if in.Node, err = f.input(h, r); err != nil {
				return nil, err
			}
			in.File, in.Directory = cli.Absolute(seal.File), cli.Absolute(seal.Directory)
			if in.Passphrase, in.Recipients, err = seal.Lock(c.Context(), h); err != nil {
				return nil, err
			}
			return certs.Export(c.Context(), h.App, in, r.Event)
		}),
	}
	s := c.Flags()
	f.register(s)
	seal.Register(s, "file")
	cli.Describe(s, cli.Vars{"include-extra-files": &in.Extra})
	return c
}
