package cluster

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/cluster"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newRenew(h *cli.Program) *cobra.Command {
	f := &flags{}
	names := []string{"all", "ca", "front-proxy-ca", "etcd-ca"}
	c := &cobra.Command{
		Use:   "renew all|ca|front-proxy-ca|etcd-ca",
		Short: "Renew the certificates, or a CA, on all hosts",
		Long: cli.Text(`
			Run hactl certs renew on one host after the other. With all, that also works
			after the certificates have expired, including those of the workers' kubelets. A
			renewed CA keeps its key.
		`),
		Example: cli.Examples(`
			hactl cluster renew all
		`),
		Args:      cli.OneOf("set of certificates", names),
		ValidArgs: names,
		RunE: f.runs(h, func(ctx context.Context, in cluster.Input, args []string) (render.Result, error) {
			return cluster.Renew(ctx, in, args[0])
		}),
	}
	return f.register(c, cli.Vars{"yes of cluster": &f.yes, "allow-outage": &f.AllowOutage, "skip-check of cluster": &f.SkipCheck})
}

func newReboot(h *cli.Program) *cobra.Command {
	f := &flags{}
	var o cluster.RebootOptions
	var before string
	c := &cobra.Command{
		Use:   "reboot",
		Short: "Reboot the hosts in turn",
		Long: cli.Text(`
			Drain, reboot and resume the hosts: etcd hosts, load balancers and control planes
			one at a time, then one worker, then up to maxUnavailable workers. A host that
			does not come back ends the run, and so does a workload. To continue a run, add
			the --booted-before that it has printed.

			The plan names each application that will be down, such as one with a single
			replica. If pods could not come back, it is refused, with exit code 5.
		`),
		Example: cli.Examples(`
			hactl cluster reboot --if-needed

			# Update each host while it is drained
			hactl cluster reboot --run 'apt-get -y upgrade'
		`),
		RunE: f.runs(h, func(ctx context.Context, in cluster.Input, _ []string) (render.Result, error) {
			var err error
			if o.BootedBefore, err = pastTime(before, time.Now()); err != nil {
				return nil, err
			}
			o.Continued = before != ""
			return cluster.Reboot(ctx, in, o)
		}),
	}
	return f.register(c, cli.Vars{
		"yes of cluster": &f.yes, "limit": &f.Limit, "allow-outage": &f.AllowOutage,
		"if-needed": &o.IfNeeded, "run of cluster reboot": &o.Run, "booted-before": &before,
		"drain-timeout of cluster": &f.DrainLimit, "skip-check of cluster": &f.SkipCheck,
		"allow-disruption": &f.AllowDisruption, "evict-unmanaged": &f.EvictUnmanaged,
	})
}

// pastTime reads --booted-before. With a time in the future, a run could never be continued.
func pastTime(text string, now time.Time) (time.Time, error) {
	if text == "" {
		return now, nil
	}
	t, err := time.Parse(time.RFC3339, text)
	if err != nil || t.After(now) {
		return t, cli.Usage("--booted-before is not a time in the past", "write one such as "+now.UTC().Format(time.RFC3339))
	}
	return t, nil
}

func newReset(h *cli.Program) *cobra.Command {
	f := &flags{byName: true}
	c := &cobra.Command{
		Use:   "reset",
		Short: "Destroy the cluster on all hosts",
		Long: cli.Text(`
			Run hactl reset --force on all nodes, and stop the etcd hosts and load balancers.
			The installed software stays. The command shows the name, endpoint, age and Nodes
			that the cluster reports, and asks for the name. If the file has another name or
			endpoint, nothing is changed and the exit code is 5.
		`),
		Example: cli.Examples(`
			hactl cluster reset
		`),
		RunE: f.runs(h, func(ctx context.Context, in cluster.Input, _ []string) (render.Result, error) {
			return cluster.Reset(ctx, in)
		}),
	}
	return f.register(c, cli.Vars{"yes of cluster": &f.yes})
}
