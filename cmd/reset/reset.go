// Package reset has the command hactl reset.
package reset

import (
	"context"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/app/reset"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
)

// New returns the command hactl reset.
func New(h *cli.Program) *cobra.Command {
	f := &resetFlags{}
	c := &cobra.Command{
		Use:   "reset",
		Short: "Undo init or join on this node",
		Long: cli.Text(`
			Undo what hactl or kubeadm did on this node with init or join.

			The command lists what will be lost and asks for confirmation. First, the
			node's etcd member leaves the cluster, and the remaining members confirm it; the
			reset is refused if the cluster would lose its quorum or its last data.

			Once another control plane works without this one, the data of etcd and hactl's
			copies of keys and credentials are deleted. Snapshots and other last copies stay,
			and are listed. With --force or --keep-data, on the last control plane, and under
			the name kubeadm, the data is only moved aside, and all backups stay.

			What init and join did not create is left alone and listed: an external etcd, the
			pod network's files, packet filter rules, kubeconfig files in home directories.

			After an interruption, run the same command again: it continues where it stopped.
		`) + "\nPhases:\n" + cli.PhaseList(reset.Phases()),
		Example: cli.Examples(`
			# Show what would be lost
			hactl reset --dry-run

			# Reset without confirmation, even at the cost of the cluster
			hactl reset --force

			# Only remove the etcd member
			hactl reset phase remove-etcd-member
		`),
		RunE: h.Runs(f.run(h)),
	}
	f.register(c.Flags())
	c.AddCommand(cli.NewPhases(h, "reset", cli.Positional{}, reset.Phases(), []string{"config", "dry-run", "force"}, f.register, f.run))
	return c
}

// resetFlags are the flags of reset, named as in kubeadm.
type resetFlags struct {
	config.Reset // what the flags say of the configuration

	config, kubeconfig string
	forgetIdentity     bool
	keepData           bool
	yes                bool
	docs               *kubeadm.Documents // what --config holds; nil without it
}

func (f *resetFlags) register(s *pflag.FlagSet) {
	cli.Describe(s, cli.Vars{
		"cert-dir of reset": &f.CertificatesDir, "cleanup-tmp-dir": &f.CleanupTmpDir, "config": &f.config,
		"cri-socket": &f.CRISocket, "dry-run": &f.DryRun, "force of reset": &f.Force,
		"ignore-preflight-errors": &f.IgnorePreflight, "kubeconfig of reset": &f.kubeconfig, "skip-phases": &f.SkipPhases,
		"forget-identity": &f.forgetIdentity, "yes of reset": &f.yes, "keep-data of reset": &f.keepData,
	})
}

// input makes the use case's input from the configuration file or the flags.
func (f *resetFlags) input(flags *pflag.FlagSet, h *cli.Program) (reset.Input, error) {
	f.CertificatesDir = cli.Absolute(f.CertificatesDir)
	in := reset.Input{Config: &f.Reset, Kubeconfig: cli.Absolute(f.kubeconfig), Skip: f.SkipPhases, ForgetIdentity: f.forgetIdentity}
	in.KeepData = f.keepData
	in.AsKubeadm = h.Kubeadm
	if f.config == "" {
		return in, nil
	}
	unused, err := cli.RefuseWithConfig(flags, withResetConfig...)
	if err != nil {
		return in, err
	}
	docs, err := h.Load(f.config)
	if err != nil {
		return in, err
	}
	c := docs.Reset
	if c == nil {
		return in, cli.Lacks(f.config, "no ResetConfiguration", "reset")
	}
	f.docs, in.Config, in.Warnings = docs, c, slices.Concat(unused, docs.Warnings, docs.Unused(kubeadm.KindReset))
	c.IgnorePreflight = cli.IgnoredChecks(c.IgnorePreflight, f.IgnorePreflight)
	c.CleanupTmpDir = c.CleanupTmpDir || f.CleanupTmpDir
	c.DryRun, c.Force = c.DryRun || f.DryRun, c.Force || f.Force
	in.Skip = append(in.Skip, c.SkipPhases...)
	return in, nil
}

// withResetConfig are further flags that are allowed together with --config (kubeadm
// v1.37, apis/kubeadm/validation/validation.go).
var withResetConfig = []string{"force", "cleanup-tmp-dir", "forget-identity", "keep-data", "yes"}

// run returns the function that resets the node, or runs only the given phase.
func (f *resetFlags) run(h *cli.Program, only ...string) cli.Use {
	return func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
		in, err := f.input(c.Flags(), h)
		if err != nil {
			return nil, err
		}
		in.Only = only
		in.Ask = func(ctx context.Context, text string) (bool, error) {
			if f.yes {
				return true, nil
			}
			if cli.OutputFormat(c) == render.JSON {
				return false, reset.NeedsForce()
			}
			r.Ask(text + "Reset this node? [y/N] ")
			return cli.Confirmed(ctx, h.Streams, reset.NeedsForce())
		}
		result, err := reset.Reset(c.Context(), h.App, in, r.Title, r.Event)
		return result, cli.Placed(err, f.docs)
	}
}
