package certs

import (
	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app/certs/autorenew"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
)

func newAuto(h *cli.Program) *cobra.Command {
	c := cli.Group("auto", "Renew the certificates of this node automatically",
		newAutoEnable(h), newAutoDisable(h), newAutoRun(h), &cobra.Command{
			Use:   "status",
			Short: "Show the last automatic renewal and the next",
			Long: cli.Text(`
				Show whether the certificates of this node are renewed automatically, what the
				last run did and when the next one begins. The exit code is 1 if the last run
				failed. hactl status shows the same.
			`),
			Example: "  hactl certs auto status",
			RunE: h.Runs(func(c *cobra.Command, _ []string, _ render.Renderer) (render.Result, error) {
				return autorenew.Status(c.Context(), h.App)
			}),
		})
	c.Long = cli.Text(`
		Renew this node's certificates before they expire, with a systemd timer: on a
		control plane the same ones as hactl certs renew, on a worker the kubelet's serving
		certificate. hactl init and hactl join enable the timer by default.
	`)
	return c
}

func newAutoEnable(h *cli.Program) *cobra.Command {
	in := autorenew.Input{}
	c := &cobra.Command{
		Use:   "enable",
		Short: "Enable the automatic renewal of this node's certificates",
		Long: cli.Text(`
			Write and start the timer hactl-certs.timer. It runs hactl certs auto run every
			day, at a time that differs from node to node; with certificates that are valid
			for less than a month, it runs more often. Run this again after you have changed
			the validity of the certificates.

			A run that fails is shown by hactl status, and reported as an Event of the node
			and, with --metrics-dir, as a metric.
		`),
		Example: cli.Examples(`
			hactl certs auto enable
			hactl certs auto enable --metrics-dir /var/lib/node_exporter/textfile_collector
		`),
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			in := in
			in.Metrics = cli.Absolute(in.Metrics)
			return autorenew.Set(c.Context(), h.App, in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"metrics-dir": &in.Metrics, "dry-run": &in.DryRun})
	return c
}

func newAutoDisable(h *cli.Program) *cobra.Command {
	in := autorenew.Input{Disable: true}
	c := &cobra.Command{
		Use:     "disable",
		Short:   "Disable the automatic renewal of this node's certificates",
		Example: "  hactl certs auto disable",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			return autorenew.Set(c.Context(), h.App, in, r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"dry-run": &in.DryRun})
	return c
}

func newAutoRun(h *cli.Program) *cobra.Command {
	var metrics string
	c := &cobra.Command{
		Use:   "run",
		Short: "Renew certificates that are past 70% of their lifetime",
		Long: cli.Text(`
			Renew this node's certificates that are past 70% of their lifetime, as the timer
			does. Control planes take turns. The kubelet renews its own client certificate;
			the command fails if it has not.
		`),
		Example: "  hactl certs auto run",
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			return autorenew.Run(c.Context(), h.App, cli.Absolute(metrics), r.Event)
		}),
	}
	cli.Describe(c.Flags(), cli.Vars{"metrics-dir": &metrics})
	return c
}
