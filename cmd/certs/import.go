package certs

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newImport(h *cli.Program) *cobra.Command {
	f, open := &certsFlags{}, &cli.OpenFlags{}
	in := certs.ImportInput{}
	c := &cobra.Command{
		Use:   "import FILE|DIRECTORY",
		Short: "Verify and install certificates from another control plane",
		Long: cli.Text(`
			Install certificates that were exported on another control plane with hactl
			certs export, or copied into a directory, so that this node can join without a
			certificate key.

			Everything is verified first: no file may be missing, each key must match its
			certificate, and files that each node creates for itself must not be included.
			Then either all files are installed or none. An identical file on this node is
			kept; a different one is never overwritten, and the import is refused.

			A passphrase proves who wrote the archive; encryption for a recipient does not,
			because anyone can encrypt for a public key. Then the private key of the CA in
			the archive is the proof, if --ca-cert-hash says that it is the CA of your
			cluster. An archive without that key, from a cluster with an external CA, needs
			--external-ca: compare the hashes that are printed with those of the export.
			For a directory, --ca-cert-hash verifies only ca.crt.
		`),
		Example: cli.Examples(`
			hactl certs import hactl-certs.age --ca-cert-hash sha256:…

			# Show what would be done
			hactl certs import hactl-certs.age --dry-run
		`),
		Args: cli.Arguments(1, 1, "exactly one archive or directory"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (_ render.Result, err error) {
			if err := cli.OneInput(append(open.Files(), f.config)...); err != nil {
				return nil, err
			}
			if in.Node, err = f.input(h, r); err != nil {
				return nil, err
			}
			in.From = cli.Absolute(args[0])
			for i, dir := range in.Allow {
				in.Allow[i] = cli.Absolute(dir)
			}
			if in.Passphrase, in.Identities, err = open.Key(c.Context(), h); err != nil {
				return nil, err
			}
			return certs.Import(c.Context(), h.App, in, r.Event)
		}),
	}
	s := c.Flags()
	f.registerNode(s)
	open.Register(s)
	cli.Describe(s, cli.Vars{"allow-dir": &in.Allow, "dry-run": &in.DryRun})
	return c
}
