//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/hactl/hactl/e2e/build"
	"github.com/hactl/hactl/e2e/nodes"
)

// defaultName is the default name of a lab.
const defaultName = "lab"

func newCommand() *cobra.Command {
	root := &cobra.Command{
		Use:           "lab",
		Short:         "Real Kubernetes nodes on this machine, for hactl's end-to-end tests",
		Long:          "Real Kubernetes nodes on this machine, for hactl's end-to-end tests.\n\nNeeds root. lab check names what it changes on this machine.",
		SilenceUsage:  true,
		SilenceErrors: true,
		Args:          cobra.NoArgs,
	}
	root.PersistentFlags().String("name", "", "the lab's name (default \"lab\", or the only running lab)")
	root.AddCommand(newCheck(), newUp(), newList(), newExec(), newNetwork(), newLogs(), newDown(), newBuild())
	return root
}

func newUp() *cobra.Command {
	o := nodes.Options{Keep: true}
	command := &cobra.Command{
		Use:     "up",
		Short:   "Boot a lab",
		Example: "  lab up --control-planes 3 --workers 1 --load-balancers 1",
		Args:    cobra.NoArgs,
	}
	flags := command.Flags()
	flags.IntVar(&o.ControlPlanes, "control-planes", 1, "nodes named cp-1, cp-2, …")
	releaseFlags(command, &o.From, &o.To)
	flags.BoolVar(&o.Bare, "bare", false, "nodes without Kubernetes software, for hactl node prepare")
	flags.IntVar(&o.Debian, "debian", 0, "with --bare, the release of Debian: 12 or 13 (default: this machine's)")
	flags.StringVar((*string)(&o.System), "system", "", "with --bare, what the nodes are like: debian, ubuntu-like or rhel-like")
	flags.BoolVar(&o.Network.Wide, "wide", false, "put the nodes into a /16 instead of a /24")
	flags.BoolVar(&o.Network.IPv6, "ipv6", false, "also give the nodes IPv6 addresses")
	flags.IntVar(&o.Workers, "workers", 0, "nodes named worker-1, …")
	flags.IntVar(&o.EtcdHosts, "etcd-hosts", 0, "nodes named etcd-1, …, for etcd outside of the cluster")
	flags.IntVar(&o.LoadBalancers, "load-balancers", 0, "nodes named lb-1, …, with HAProxy in front of the control planes")
	command.RunE = func(command *cobra.Command, _ []string) error {
		name, err := command.Flags().GetString("name")
		if err != nil {
			return err
		}
		o.Name = cmp.Or(name, defaultName)
		o.Progress = command.ErrOrStderr()
		lab, err := nodes.Up(command.Context(), o)
		if err != nil {
			return err
		}
		describe(command.OutOrStdout(), lab)
		return nil
	}
	return command
}

func releaseFlags(command *cobra.Command, from, to *build.Release) {
	command.Flags().StringVar((*string)(from), "from", "", "the release that the nodes run: v1.32, v1.32.3, or the patch or minor before the current one")
	command.Flags().StringVar((*string)(to), "to", "", "also provide each minor version up to this release, for upgrades")
}

func newList() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "List the running labs and their nodes",
		Args:  cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			names, err := nodes.List()
			if err != nil {
				return err
			}
			for _, name := range names {
				lab, err := nodes.Open(name)
				if err != nil {
					return err
				}
				describe(command.OutOrStdout(), lab)
			}
			return nil
		},
	}
}

func describe(w io.Writer, lab *nodes.Lab) {
	fmt.Fprintf(w, "%s: API endpoint %s (api.lab:6443), Kubernetes %s\n", lab.Name(), lab.Endpoint(), lab.Versions().Kubernetes)
	for _, n := range lab.Nodes() {
		state := "on"
		if !n.Running() {
			state = "off"
		}
		fmt.Fprintf(w, "  %-10s %-12s %s\n", n.Name(), n.Address(), state)
	}
}

func newExec() *cobra.Command {
	command := &cobra.Command{
		Use:     "exec NODE [COMMAND…]",
		Short:   "Run a command on a node, or a shell",
		Example: "  lab exec cp-1\n  lab exec cp-1 kubectl get nodes -o wide",
		Args:    cobra.MinimumNArgs(1),
	}
	// The flags after NODE belong to COMMAND.
	command.Flags().SetInterspersed(false)
	command.RunE = func(command *cobra.Command, args []string) error {
		lab, err := open(command)
		if err != nil {
			return err
		}
		node := lab.Node(args[0])
		if node == nil {
			return fmt.Errorf("lab %s has no node %s; see lab list", lab.Name(), args[0])
		}
		argv := execArgv(args)
		// The terminal sends Ctrl-C to the command on the node, too. This process
		// must not exit on it, because it reports the exit code.
		signal.Notify(make(chan os.Signal, 1), os.Interrupt, syscall.SIGQUIT)
		child, err := node.Command(context.WithoutCancel(command.Context()), argv...)
		if err != nil {
			return err
		}
		child.Stdin, child.Stdout, child.Stderr = os.Stdin, os.Stdout, os.Stderr
		return child.Run()
	}
	return command
}

// execArgv returns the command for the node from the arguments of lab exec: NODE,
// an optional "--" and the command. Without a command, it is a shell.
func execArgv(args []string) []string {
	argv := args[1:]
	if len(argv) > 0 && argv[0] == "--" {
		argv = argv[1:]
	}
	if len(argv) == 0 {
		return []string{"bash"}
	}
	return argv
}

func newNetwork() *cobra.Command {
	return &cobra.Command{
		Use:   "pod-network CIDR",
		Short: "Connect the pods of all nodes",
		Long: "Connect the pods of all nodes, like a network add-on in other clusters.\n" +
			"CIDR is the cluster's --pod-network-cidr, at least a /16.",
		Example: "  lab pod-network 10.244.0.0/16",
		Args:    cobra.ExactArgs(1),
		RunE: func(command *cobra.Command, args []string) error {
			lab, err := open(command)
			if err != nil {
				return err
			}
			return lab.PodNetwork(command.Context(), args[0])
		},
	}
}

func newLogs() *cobra.Command {
	return &cobra.Command{
		Use:   "logs [DIR]",
		Short: "Collect the logs of all nodes in a directory (default lab-logs)",
		Args:  cobra.MaximumNArgs(1),
		RunE: func(command *cobra.Command, args []string) error {
			lab, err := open(command)
			if err != nil {
				return err
			}
			dir := "lab-logs"
			if len(args) == 1 {
				dir = args[0]
			}
			if err := lab.CollectLogs(command.Context(), dir); err != nil {
				return err
			}
			fmt.Fprintln(command.OutOrStdout(), dir)
			return nil
		},
	}
}

func newDown() *cobra.Command {
	command := &cobra.Command{
		Use:   "down",
		Short: "Stop a lab and remove all its files",
		Args:  cobra.NoArgs,
	}
	all := command.Flags().Bool("all", false, "all running labs")
	command.RunE = func(command *cobra.Command, _ []string) error {
		if !*all {
			name, err := labFor(command)
			if err != nil {
				return err
			}
			return nodes.Down(command.Context(), name)
		}
		names, err := nodes.List()
		if err != nil {
			return err
		}
		for _, name := range names {
			if err := nodes.Down(command.Context(), name); err != nil {
				return err
			}
		}
		return nil
	}
	return command
}

func newBuild() *cobra.Command {
	command := &cobra.Command{
		Use:   "build",
		Short: "Build the parts of a lab without starting one",
		Args:  cobra.NoArgs,
	}
	kubeadm := command.Flags().Bool("kubeadm", false, "print the path of the built kubeadm")
	bare := command.Flags().Bool("bare", false, "also build bare nodes, and what they download")
	extras := command.Flags().Bool("extras", false, "also build what only some tests need: earlier releases, kine, databases, S3, bare nodes")
	conformance := command.Flags().Bool("conformance", false, "also build Kubernetes' conformance tests, and their images")
	var from, to build.Release
	releaseFlags(command, &from, &to)
	command.RunE = func(command *cobra.Command, _ []string) error {
		artifacts, err := build.Ensure(command.Context(), build.Options{Progress: command.ErrOrStderr(), From: from, To: to})
		if err == nil && *bare {
			_, err = build.EnsureBare(command.Context(), build.Options{Progress: command.ErrOrStderr()})
		}
		if err == nil && *extras {
			err = buildExtras(command.Context(), build.Options{Progress: command.ErrOrStderr()})
		}
		if err == nil && *conformance {
			_, err = build.EnsureConformance(command.Context(), build.Options{Progress: command.ErrOrStderr()})
		}
		if err == nil && *kubeadm {
			fmt.Fprintln(command.OutOrStdout(), filepath.Join(artifacts.NodeLayer, "usr/bin/kubeadm"))
		}
		return err
	}
	return command
}

// buildExtras builds what the shared clusters need beyond a plain lab.
func buildExtras(ctx context.Context, o build.Options) error {
	for _, part := range []func(context.Context, build.Options) (string, error){build.Kine, build.Databases, build.Storage} {
		if _, err := part(ctx, o); err != nil {
			return err
		}
	}
	if _, err := build.EnsureBare(ctx, o); err != nil {
		return err
	}
	for _, upgrade := range [][2]build.Release{{build.PatchBefore, build.Current}, {"v1.33", "v1.34"}} {
		o.From, o.To = upgrade[0], upgrade[1]
		if _, err := build.Ensure(ctx, o); err != nil {
			return err
		}
	}
	return nil
}

// labFor returns the name of the lab that a command applies to.
func labFor(command *cobra.Command) (string, error) {
	name, err := command.Flags().GetString("name")
	if err != nil || name != "" {
		return name, err
	}
	names, err := nodes.List()
	if err == nil && len(names) == 1 {
		return names[0], nil
	}
	return defaultName, err
}

func open(command *cobra.Command) (*nodes.Lab, error) {
	name, err := labFor(command)
	if err != nil {
		return nil, err
	}
	return nodes.Open(name)
}
