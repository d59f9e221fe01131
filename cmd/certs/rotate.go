package certs

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newRotateCA(h *cli.Program) *cobra.Command {
	var in certs.RotateInput
	c := &cobra.Command{
		Use:   "rotate-ca [KEY...]",
		Short: "Replace the keys of the CAs and of service accounts",
		Long: cli.Text(`
			Replace keys, and the certificates that they have signed. KEY is ca,
			front-proxy-ca, etcd-ca, sa or all. Name the keys on one control plane to begin.
			Then run the command where it says, once on each host for each stage:

			  trust   all hosts trust the old and the new keys
			  sign    the new keys sign
			  finish  the old keys are refused; this needs --finish

			A stage ends when connections to all servers have proven it. --rollback works
			until --finish. Both stop while pods or other objects depend on the keys that
			they would distrust. After an interruption, run the same command again.

			The old keys give full access until the rotation is finished. After a leak, first
			cut their holder off from the cluster's network.
		`),
		Example: cli.Examples(`
			hactl certs rotate-ca all

			# On the other hosts
			hactl certs rotate-ca

			# See what still depends on the old keys, then distrust them
			hactl certs rotate-ca --status
			hactl certs rotate-ca --finish

			# Use your own ca.crt and ca.key
			hactl certs rotate-ca ca --from /root/new
		`),
		Args:      cli.Arguments(0, cli.AnyNumber, "the keys"),
		ValidArgs: append(certs.RotatableKeys(), "all"),
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			if c.Flags().Changed("from") && in.From == "" {
				return nil, cli.Usage("--from is empty", "name a directory, or leave the flag out to generate the keys")
			}
			if err := h.SecretFlag(c.Flags(), "key-file", &in.Secret); err != nil {
				return nil, err
			}
			in.Keys, in.From = args, cli.Absolute(in.From)
			return certs.RotateCA(c.Context(), h.App, in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"finish of rotate-ca": &in.Finish, "rollback of rotate-ca": &in.Rollback, "status of rotate-ca": &in.Status,
		"from of rotate-ca": &in.From, "key-file of rotate-ca": new(string), "force of rotate-ca": &in.Force,
		"allow-outage": &in.AllowOutage,
	})
	return c
}
