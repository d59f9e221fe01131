package etcd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/internal/workflow"
)

type moveStep func(context.Context, *app.App, etcd.MoveInput, func(string), func(workflow.Event)) (*etcd.MoveResult, error)

func newMove(h *cli.Program) *cobra.Command {
	var in etcd.MoveInput
	var file string
	step := func(c *cobra.Command, do moveStep, flags cli.Vars) *cobra.Command {
		c.Example = "  hactl etcd move " + c.Use
		c.RunE = h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			if file != "" {
				data, err := h.ReadInput(file)
				if err != nil {
					return nil, err
				}
				docs, err := kubeadm.LoadShared(cli.Name(file), data)
				if err != nil {
					return nil, err
				}
				if docs.Init == nil || docs.Init.Cluster.Etcd.Local == nil {
					return nil, cli.Usage(cli.Name(file)+" has no stacked etcd", "replace etcd.external by etcd.local")
				}
				in.Local = docs.Init.Cluster.Etcd.Local
			}
			return do(c.Context(), h.App, in, r.Title, r.Event)
		})
		cli.Describe(c.Flags(), flags)
		return c
	}
	c := cli.Group("move", "Move etcd between the control planes and hosts of its own",
		step(&cobra.Command{Use: "check", Short: "Check that etcd is healthy and serves only this cluster"}, etcd.MoveCheck, nil),
		step(&cobra.Command{
			Use: "in", Short: "Give this control plane a member of its external etcd",
			Long: cli.Text(`
				Give this control plane a member of the etcd that its API server uses. It is a
				learner until it is in sync. This needs the key of etcd's CA on this node.
				After an interruption, run the same command again.
			`),
		}, etcd.MoveIn, cli.Vars{"config of etcd move in": &file, "dry-run": &in.DryRun, "allow-outage": &in.AllowOutage}),
		step(&cobra.Command{
			Use: "out", Short: "Remove this control plane's member, once etcd is external",
			Long: cli.Text(`
				Remove this control plane's member from etcd, and move its data aside. It is
				refused while the cluster's configuration or this node's API server needs it.
				After an interruption, run the same command again.
			`),
		}, etcd.MoveOut, cli.Vars{"dry-run": &in.DryRun}))
	c.Long = cli.Text(`
		Move etcd between the control planes and hosts of its own, while the cluster serves.
		Run these commands on control planes. hactl cluster apply does it all after an edit
		of the file.

		To etcd hosts: hactl etcd move check; hactl etcd join on each etcd host; hactl apply
		--move-etcd; hactl node refresh on the other nodes; hactl etcd move out on each
		control plane.

		To the control planes: hactl etcd move in on each; hactl apply --move-etcd; hactl
		node refresh on the other nodes; hactl etcd remove --force for each etcd host.
	`)
	return c
}
