package cluster

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/internal/workflow"
)

func newImport(h *cli.Program) *cobra.Command {
	f := &flags{}
	c := &cobra.Command{
		Use:   "import [USER@]HOST",
		Short: "Print the file for a running cluster",
		Long: cli.Text(`
			Print the file for the cluster of a control plane, whether kubeadm or hactl
			created it. Manual changes on that control plane are reported as warnings.
			Nothing is changed, and no other host is contacted.
		`),
		Example: cli.Examples(`
			hactl cluster import admin@10.0.0.11 >cluster.yaml
		`),
		Args: cli.Arguments(1, 1, "exactly one control plane"),
		RunE: f.runs(h, func(ctx context.Context, in cluster.Input, args []string) (render.Result, error) {
			r, err := cluster.Import(ctx, in.Access, args[0], f.ssh)
			if err != nil {
				return nil, err
			}
			for _, warning := range r.Warnings {
				in.Access.Notify(cluster.Event{Kind: workflow.Warning, At: h.App.Now(), Host: args[0], Reason: warning})
			}
			return r, nil
		}),
	}
	return f.registerAccess(c, cli.Vars{"ssh-config": &f.ssh.ConfigFile})
}

func newStatus(h *cli.Program) *cobra.Command {
	f := &flags{}
	c := &cobra.Command{
		Use:   "status",
		Short: "Show the health of the cluster and of its hosts",
		Long: cli.Text(`
			Show hactl status of a control plane, and whether each host of the file answers
			and is in service. If all is in order, that is one line for each host; -v 1 adds
			the details. The exit code is 1 if something needs attention.
		`),
		Example: cli.Examples(`
			hactl cluster status
		`),
	}
	c.RunE = f.runs(h, func(ctx context.Context, in cluster.Input, _ []string) (render.Result, error) {
		r, err := cluster.Status(ctx, in)
		if err != nil {
			return nil, err
		}
		r.Brief = !cli.IsVerbose(c)
		return r, nil
	})
	return f.register(c, cli.Vars{"limit": &f.Limit})
}

func newKubeconfig(h *cli.Program) *cobra.Command {
	f := &flags{}
	var user cluster.User
	var merge bool
	var name string
	c := &cobra.Command{
		Use:   "kubeconfig",
		Short: "Print a short-lived kubeconfig for the cluster",
		Long: cli.Text(`
			Print a kubeconfig with a new client certificate: by default an administrator's,
			valid for a day, which the cluster knows by your local USER@HOST. The rights come
			from the groups, so --client-name needs --org; --org '' gives no group. A
			certificate cannot be revoked. If the output is a file, only you can read it.

			With --merge, it becomes a context of your own kubeconfig, which $KUBECONFIG or
			~/.kube/config names. It becomes the current one only if there is none yet.
			Use it if you have two clusters: their printed files can have the same names
			for cluster, user and context, and kubectl then sees only the first.
		`),
		Example: cli.Examples(`
			hactl cluster kubeconfig >admin.conf
			hactl cluster kubeconfig --merge

			# For a user who has no rights until you bind a role to the name
			hactl cluster kubeconfig --client-name alice --org '' >alice.conf
		`),
	}
	c.PreRunE = func(c *cobra.Command, _ []string) error { return chooseName(c, &user) }
	c.RunE = f.runs(h, func(ctx context.Context, in cluster.Input, _ []string) (render.Result, error) {
		in.AskEndpoint = cluster.AskEndpoint
		in.Warn = f.warn
		if merge {
			return cluster.MergeKubeconfig(ctx, in, user, name)
		}
		if name != "" {
			return nil, cli.Usage("--context has no effect without --merge", "add --merge, or leave it out")
		}
		text, err := cluster.Kubeconfig(ctx, in, user)
		return h.DatedKubeconfig(text, renewal(c, user)), err
	})
	return f.register(c, cli.Vars{
		"merge of cluster": &merge, "context of cluster": &name,
		"client-name of cluster":     &user.Name,
		"org of cluster":             &user.Groups,
		"validity-period of cluster": &user.Validity,
	})
}

// renewal returns the command for the next kubeconfig. Without the groups, that would be an administrator's.
func renewal(c *cobra.Command, u cluster.User) string {
	if c.Flags().Changed("org") {
		return u.Command()
	}
	return "hactl cluster kubeconfig"
}

// chooseName refuses a named user without a choice of groups. Without a name, the certificate is for the operator.
func chooseName(c *cobra.Command, u *cluster.User) error {
	switch {
	case !c.Flags().Changed("client-name"):
		u.Alias = u.Name
		u.Name = cluster.Operator()
	case u.Name == "":
		return cli.Usage("--client-name is empty", "name the user; if a shell variable names them, check that the variable is set")
	case !c.Flags().Changed("org"):
		return cli.Usage("--client-name needs --org, because the user's rights come from the groups",
			"for a user with only the rights that you bind to the name: --org ''",
			"or, for an administrator of the whole cluster: --org "+strings.Join(u.Groups, ","))
	}
	return nil
}
