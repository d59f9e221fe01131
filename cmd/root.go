// Package cmd is hactl's command line: flags in, a use case of a package in app,
// its events and result out. It is the only package that prints.
package cmd

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/repair"
	"github.com/hactl/hactl/cmd/bootstrap"
	"github.com/hactl/hactl/cmd/certs"
	"github.com/hactl/hactl/cmd/check"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/config"
	"github.com/hactl/hactl/cmd/datastore"
	"github.com/hactl/hactl/cmd/encryption"
	"github.com/hactl/hactl/cmd/etcd"
	"github.com/hactl/hactl/cmd/lb"
	"github.com/hactl/hactl/cmd/node"
	"github.com/hactl/hactl/cmd/recover"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/cmd/reset"
	"github.com/hactl/hactl/cmd/status"
	"github.com/hactl/hactl/cmd/token"
	"github.com/hactl/hactl/cmd/upgrade"
)

// newCommand returns the command hactl.
func newCommand(h *cli.Program) *cobra.Command {
	return newRoot(h, bootstrap.NewInit(h), newCluster(h), bootstrap.NewJoin(h), config.New(h), certs.New(h), token.New(h), reset.New(h),
		upgrade.New(h), status.New(h), check.New(h), node.NewServices(h), upgrade.NewApply(h), upgrade.NewDiff(h), upgrade.NewEndpoint(h),
		encryption.New(h), recover.New(h), node.New(h), certs.NewKubeconfig(h), lb.New(h), etcd.New(h), datastore.New(h),
		newCompletion(h), newVersion(h))
}

// commandFor leaves out the other commands for the frequent calls of hactl cluster, because building
// them takes a third of the start. Only the whole tree can judge settings that are meant for them.
func commandFor(h *cli.Program, args []string) *cobra.Command {
	if len(args) < 2 || args[0] != "--output=json" || args[1] != "node" && args[1] != "status" {
		return newCommand(h)
	}
	root := newRoot(h, status.New(h), node.New(h))
	_, err := cli.ReadSettings(root, h.Settings)
	needsAll := func(arg string) bool { return arg == "-h" || arg == "--help" || strings.HasPrefix(arg, "--rootfs") }
	if err != nil || slices.ContainsFunc(args, needsAll) {
		return newCommand(h)
	}
	return root
}

func newRoot(h *cli.Program, commands ...*cobra.Command) *cobra.Command {
	var rootfs string
	root := &cobra.Command{
		Use:     h.Name(),
		Version: buildVersion(),
		Short:   "Set up and maintain highly available Kubernetes control planes",
		Long: cli.Text(`
			hactl sets up and maintains highly available Kubernetes control planes.

			hactl reads kubeadm's configuration files, accepts kubeadm's flags and writes
			the same files and objects, so that either tool can manage a cluster that
			the other one created.

			To read the manual here: hactl help manual
		`),
		Example: cli.Examples(`
			# Create, change or upgrade a whole cluster from one file, over SSH
			hactl cluster apply

			# Or node by node: create a cluster behind a load balancer
			hactl init --control-plane-endpoint lb.example.com:6443 --upload-certs

			# Prove that it works
			hactl check

			# Back it up; hactl recover restores the snapshot
			hactl etcd snapshot save --recipient age1…
		`),
		SilenceErrors: true,
		SilenceUsage:  true,
		PersistentPreRunE: func(c *cobra.Command, _ []string) error {
			err := cli.ChangeRoot(rootfs)
			if err != nil {
				return err
			}
			if h.Warnings, err = cli.ApplySettings(c, h.Settings); err != nil {
				return err
			}
			h.UseHostProxy(c)
			_, err = h.Renderer(c, cli.OutputFormat(c)) // also of commands that only show their help
			return err
		},
		Annotations:       cli.IsGroup(),
		RunE:              cli.ShowHelp,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	root.SetIn(h.In)
	root.SetOut(h.Out)
	root.SetErr(h.Err)
	root.SetUsageFunc(cli.WriteUsage)
	root.SetHelpFunc(cli.WriteHelp)
	root.SetFlagErrorFunc(cli.FlagError)
	cli.Describe(root.PersistentFlags(), cli.Vars{"output": new(string), "rootfs": &rootfs, "v": new(int), "vmodule": new(string)})
	for _, name := range []string{"rootfs", "v", "vmodule"} {
		root.PersistentFlags().Lookup(name).Hidden = true
	}
	root.AddCommand(commands...)
	cli.RefuseArguments(root)
	addManual(root)
	return root
}

// Execute runs hactl and returns the exit code. Args are the name under which the
// program was called, and its arguments. As kubeadm, hactl prints and exits as
// kubeadm does where programs depend on it; see docs/kubeadm.md.
func Execute(ctx context.Context, streams cli.Streams, args []string) int {
	return execute(ctx, streams, cli.SettingsFile, app.LockPath, args[0], args[1:])
}

// execute is Execute with the given settings file and lock file.
func execute(ctx context.Context, streams cli.Streams, settings, lock, program string, args []string) int {
	useCases, hangUp := app.New(lock)
	defer hangUp()
	h := &cli.Program{Streams: streams, Settings: settings, App: useCases, Kubeadm: filepath.Base(program) == cli.KubeadmName}
	useCases.Program = h.Name()
	root := commandFor(h, args)
	root.SetArgs(args)
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		completeFlags(root)
	}
	updateRecords := repair.KeepRecords(useCases)
	err := root.ExecuteContext(ctx)
	if err == nil {
		updateRecords(ctx)
		return 0
	}
	var shown *cli.ShownError
	if errors.As(err, &shown) {
		return int(shown.Code)
	}
	x := h.Explain(err)
	r, formatErr := h.Renderer(root, errorFormat(root, args))
	if formatErr != nil {
		r, _ = h.Renderer(root, render.Text)
	}
	r.Error(x)
	return int(x.Code)
}

// errorFormat returns the output format that the user asked for, even if other
// arguments are wrong.
func errorFormat(root *cobra.Command, args []string) string {
	if f := root.PersistentFlags().Lookup("output"); f.Changed {
		return f.Value.String()
	}
	s := pflag.NewFlagSet("", pflag.ContinueOnError)
	s.ParseErrorsAllowlist.UnknownFlags = true
	s.SetOutput(io.Discard)
	s.BoolP("help", "h", false, "")
	format := s.StringP("output", "o", os.Getenv(cli.EnvName("output")), "")
	_ = s.Parse(args) // its errors are those that root found
	return *format
}
