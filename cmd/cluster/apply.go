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
			Compare the file with the hosts, and show what would change and what that costs.
			On a terminal, -v 1 adds each step's command. Nothing is changed, but a host
			without this version of hactl gets a copy, which it keeps for a week.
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
	if r != nil {
		r.Brief = f.brief
	}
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
			Create the cluster, or update it to match the file: hosts, their settings and
			labels, charts, snapshots, the configuration, the endpoint and versions.
			hactl cluster new writes a first file.

			The command shows its plan and asks; -v 1 adds the commands. It tests the network
			between new hosts first, and checks at the end that pods work. After a failure or
			an interruption, run it again, from any machine.

			Hosts that do not answer and workers that are not Ready are skipped, with exit
			code 1; only --lost removes a host. A chart or manifest that fails stops only
			what needs it, also with exit code 1. A plan that would cut nodes off, cost etcd
			its quorum, take an application down or change a host of another cluster is
			refused, with exit code 5.

			Three things need a separate confirmation, or with --yes a flag: a downgrade
			(--allow-downgrade), removing the only copy of a volume (--allow-data-loss), and
			taking over another tool's release or objects (--take-over).
		`),
		Example: cli.Examples(`
			hactl cluster apply

			# After cp-2 was reinstalled
			hactl cluster apply --lost cp-2

			# To encrypt the snapshot before an upgrade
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
