package cluster

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newPlan(h *cli.Program) *cobra.Command {
	f := &flags{}
	var exitCode bool
	c := &cobra.Command{
		Use:   "plan",
		Short: "Show what hactl cluster apply would do",
		Long: cli.Text(`
			Compare the file with the hosts, and show each step with its host, command and
			reason. Nothing is changed, but a host without this version of hactl gets a copy,
			which it keeps for a week.
		`),
		Example: cli.Examples(`
			hactl cluster plan

			# In CI: fail if the cluster differs from the file
			hactl cluster plan --exit-code
		`),
		RunE: f.runs(h, func(ctx context.Context, in cluster.Input, _ []string) (render.Result, error) {
			r, err := f.plan(ctx, h, in)
			if err == nil {
				r.FailOnSteps = exitCode
			}
			return r, err
		}),
	}
	f.registerDecisions(c)
	return f.register(c, cli.Vars{"exit-code": &exitCode})
}

// plan also prints the steps of a plan that is refused only for its outage. JSON has only the error.
func (f *flags) plan(ctx context.Context, h *cli.Program, in cluster.Input) (*cluster.Result, error) {
	r, err := cluster.Plan(ctx, in)
	if err == nil {
		return r, nil
	}
	if r != nil && f.format != render.JSON {
		_ = r.Text(h.Streams.Out) // the refusal is the error to report
	}
	return nil, err
}

func newApply(h *cli.Program) *cobra.Command {
	f := &flags{}
	var dryRun bool
	c := &cobra.Command{
		Use:   "apply",
		Short: "Create a cluster, or make it match the file",
		Long: cli.Text(`
			Take bare machines to a cluster, and then follow the file: hosts that are added,
			absent or replaced, their settings and labels, charts, snapshots, another
			configuration or endpoint, other versions. hactl cluster new writes a first file.

			New hosts first try the network between them, and the run ends with a check that
			pods work on the nodes that it has created or restarted.

			The command shows its plan and asks. It keeps no state: after a failure or an
			interruption, run it again, from any machine. A silent host is skipped, with exit
			code 1; only --lost removes it from the cluster. A plan that would cut nodes off,
			cost etcd its quorum, take an application down or change a host of another
			cluster is refused, with exit code 5.

			A downgrade has a question of its own; with --yes, add --allow-downgrade. So has
			the removal of a host with the only copy of a volume: add --allow-data-loss.
			So has the takeover of someone else's release or objects: add --take-over. A chart
			or manifest that fails stops only what needs it, and the exit code is 1.
		`),
		Example: cli.Examples(`
			hactl cluster apply

			# After cp-2 was reinstalled
			hactl cluster apply --lost cp-2

			# After kubernetesVersion was changed
			hactl cluster apply --recipient age1…
		`),
		RunE: f.runs(h, func(ctx context.Context, in cluster.Input, _ []string) (render.Result, error) {
			if dryRun {
				return f.plan(ctx, h, in)
			}
			return cluster.Apply(ctx, in)
		}),
	}
	f.registerDecisions(c)
	return f.register(c, cli.Vars{"yes of cluster": &f.yes, "dry-run of cluster": &dryRun})
}

// registerDecisions adds the flags that shape the plan of apply.
func (f *flags) registerDecisions(c *cobra.Command) {
	cli.Describe(c.Flags(), cli.Vars{
		"bundle":                     &f.bundle,
		"limit":                      &f.Limit,
		"lost":                       &f.Lost,
		"allow-outage":               &f.AllowOutage,
		"allow-disruption":           &f.AllowDisruption,
		"evict-unmanaged":            &f.EvictUnmanaged,
		"allow-data-loss":            &f.AllowDataLoss,
		"powered-off of cluster":     &f.PoweredOff,
		"allow-downgrade":            &f.AllowDowngrade,
		"take-over":                  &f.AllowTakeover,
		"emulate of cluster":         &f.Emulate,
		"forget-old of cluster":      &f.ForgetOld,
		"recipient of cluster apply": &f.Recipients,
		"adopt-kubelets":             &f.AdoptKubelets,
		"drain-timeout of cluster":   &f.DrainLimit,
		"skip-check of cluster":      &f.SkipCheck,
		"no-snapshot":                &f.NoSnapshot,
	})
}
