package certs

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

// newRenewCAs returns the commands below certs renew that renew a CA.
func newRenewCAs(h *cli.Program) []*cobra.Command {
	var list []*cobra.Command
	for _, it := range certs.Authorities() {
		in := certs.CAInput{Item: it.Name}
		c := &cobra.Command{
			Use:   it.Name,
			Short: "Renew the certificate of " + it.Title,
			Long: cli.Text(`
				Renew the certificate of `+it.Title+`: the same key and subject, valid for longer.
				What the CA has signed stays valid, and so do join commands. This helps against
				expiry, not against a stolen key.

				Run this on one control plane, then on each other node, before the old certificate
				expires: they fetch the new certificate from the cluster. Components that read it
				only at startup are restarted gracefully, one node at a time. After an
				interruption, run the same command again.
			`) + "\nPhases:\n" + cli.PhaseList(certs.RenewCAPhases()),
			Example: cli.Examples(`
				hactl certs renew ` + it.Name + `

				# Show what would be done
				hactl certs renew ` + it.Name + ` --dry-run
			`),
			RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
				return certs.RenewCA(c.Context(), h.App, in, r.Title, r.Event)
			}),
		}
		cli.Describe(c.Flags(), cli.Vars{"dry-run": &in.DryRun, "allow-outage": &in.AllowOutage})
		list = append(list, c)
	}
	return list
}
