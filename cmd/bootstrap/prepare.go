package bootstrap

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
)

// NewPrepare returns the command hactl node prepare.
func NewPrepare(h *cli.Program) *cobra.Command {
	f := &prepareFlags{}
	c := &cobra.Command{
		Use:   "prepare",
		Short: "Install what this machine needs to become a node",
		Long: cli.Text(`
			Install what this machine needs to become a node: containerd, runc, the CNI
			plugins, the kubelet, kubectl and crictl, kernel modules and sysctls, and with
			--config also kine, HAProxy and Keepalived if the cluster uses them. Swap is
			turned off, and with --open-firewall the ports are opened. init and join do the
			same with --prepare.

			What already works is kept. Binaries come from the projects' release files and
			are verified by SHA-256; none is installed unless all of them are good. After an
			interruption, run the same command again.
		`) + "\nPhases:\n" + cli.PhaseList(bootstrap.PreparePhases()),
		Example: cli.Examples(`
			# For the cluster in a configuration file
			hactl node prepare --config cluster.yaml

			# A host of an external etcd
			hactl node prepare --role etcd

			# Without Internet access: fill a directory elsewhere, then install from it
			hactl node prepare --kubernetes-version v1.37.1 --print-urls | wget -x -P releases -i -
			hactl node prepare --kubernetes-version v1.37.1 --mirror releases --registry-mirror https://registry.example.com
		`),
		RunE: h.Runs(f.run(h)),
	}
	f.register(c.Flags())
	common := []string{"config", "cri-socket", "dry-run", "kubernetes-version", "role"}
	c.AddCommand(cli.NewPhases(h, "node prepare", cli.Positional{}, bootstrap.PreparePhases(), common, f.register, f.run))
	return c
}

// prepareFlags are the flags of node prepare.
type prepareFlags struct {
	bootstrap.PrepareInput

	flags        config.Init // what the flags say of the configuration
	sources      cli.SourceFlags
	config, arch string
	printURLs    bool

	docs *kubeadm.Documents // what --config holds; nil without it
}

func (f *prepareFlags) register(s *pflag.FlagSet) {
	c := &f.flags
	cli.Describe(s, cli.Vars{
		"arch": &f.arch, "config": &f.config, "cri-socket": &c.Node.CRISocket, "dry-run": &c.DryRun,
		"image-repository": &c.Cluster.ImageRepository, "kubernetes-version of node prepare": &c.Cluster.Version,
		"print-urls": &f.printURLs, "replace-kubelet": &f.ReplaceKubelet, "role": &f.Role,
		"skip-phases of node prepare": &f.Skip, "pod-network of node prepare": &f.PodNetwork,
		"ignore-preflight-errors of node prepare": &c.Node.IgnorePreflight, "network-policies of node prepare": &f.Policies,
	})
	f.sources.Register(s)
}

// run returns the function that runs node prepare, or only the given phase.
func (f *prepareFlags) run(h *cli.Program, only ...string) cli.Use {
	return func(c *cobra.Command, _ []string, r render.Renderer) (result render.Result, err error) {
		in, err := f.input(c.Flags(), h, r)
		if err != nil {
			return nil, err
		}
		in.Only = only
		if f.printURLs {
			result, err = bootstrap.ListReleaseFiles(c.Context(), h.App, in, f.arch, r.Event)
		} else {
			result, err = bootstrap.PrepareNode(c.Context(), h.App, in, r.Title, r.Event)
		}
		return result, cli.Placed(err, f.docs)
	}
}

func (f *prepareFlags) input(flags *pflag.FlagSet, h *cli.Program, r render.Renderer) (in bootstrap.PrepareInput, err error) {
	in = f.PrepareInput
	in.Config, in.Environ = &f.flags, h.LoginEnviron()
	if f.arch != "" && !f.printURLs {
		return in, cli.Usage("--arch is only for --print-urls", "leave it out: a machine gets the binaries of its own architecture")
	}
	if err := f.sources.RefuseIdleRoutes(flags); err != nil {
		return in, err
	}
	if in.Sources, err = f.sources.Read(h); err != nil || f.config == "" {
		return in, err
	}
	unused, err := cli.RefuseWithConfig(flags, "arch", "print-urls", "replace-kubelet", "role")
	if err != nil {
		return in, err
	}
	if f.docs, err = h.InitDocuments(f.config); err != nil {
		return in, err
	}
	cli.Warn(r, slices.Concat(unused, f.docs.Warnings)...)
	in.Config = f.docs.Init
	in.Config.Node.IgnorePreflight = cli.IgnoredChecks(in.Config.Node.IgnorePreflight, f.flags.Node.IgnorePreflight)
	in.Config.DryRun = in.Config.DryRun || f.flags.DryRun
	return in, nil
}
