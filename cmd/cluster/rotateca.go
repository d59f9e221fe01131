package cluster

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/certs"
	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newRotateCA(h *cli.Program) *cobra.Command {
	f := &flags{}
	var o certs.RotateInput
	c := &cobra.Command{
		Use:   "rotate-ca [KEY...]",
		Short: "Replace the keys of the CAs and of service accounts on all hosts",
		Long: cli.Text(`
			Run hactl certs rotate-ca on each host in turn, until the new keys sign. KEY is ca,
			front-proxy-ca, etcd-ca, sa or all. The command then names what still depends on
			the old keys, which stay trusted until --finish. --rollback works until then.
			After an interruption, run the same command again.
		`),
		Example: cli.Examples(`
			hactl cluster rotate-ca all

			# When pods and kubeconfigs have moved to the new keys
			hactl cluster rotate-ca --finish

			# Use ca.crt and ca.key in a directory of this machine
			hactl cluster rotate-ca ca --from new
		`),
		Args:      cli.Arguments(0, cli.AnyNumber, "the keys"),
		ValidArgs: append(certs.RotatableKeys(), "all"),
	}
	c.RunE = f.runs(h, func(ctx context.Context, in cluster.Input, args []string) (render.Result, error) {
		if c.Flags().Changed("from") && o.From == "" {
			return nil, cli.Usage("--from is empty", "name a directory, or leave the flag out to generate the keys")
		}
		if o.Keys = args; !o.Status {
			return cluster.RotateCA(ctx, in, o)
		}
		if err := o.Validate(); err != nil {
			return nil, err
		}
		return cluster.RotationStatus(ctx, in)
	})
	return f.register(c, cli.Vars{
		"yes of cluster": &f.yes, "allow-outage": &f.AllowOutage, "from of rotate-ca": &o.From, "force of rotate-ca": &o.Force,
		"finish of rotate-ca": &o.Finish, "rollback of rotate-ca": &o.Rollback, "status of rotate-ca": &o.Status,
		"skip-check of cluster": &f.SkipCheck,
		"allow-downgrade":       &f.AllowDowngrade,
	})
}
