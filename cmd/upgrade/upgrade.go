// Package upgrade has the commands that give a cluster a new version or configuration: hactl upgrade,
// apply, diff, endpoint and node refresh.
package upgrade

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hactl/hactl/app/upgrade"
	"github.com/hactl/hactl/cmd/cli"
	"github.com/hactl/hactl/cmd/render"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/kubeadm"
	"github.com/hactl/hactl/config/release"
)

// New returns the commands hactl upgrade.
func New(h *cli.Program) *cobra.Command {
	return cli.Group("upgrade", "Upgrade the cluster to another version of Kubernetes",
		newUpgradePlan(h), newUpgradeDiff(h), newUpgradeApply(h), newUpgradeNode(h),
		newUpgradeEtcd(h), newUpgradeFinish(h), newUpgradeRollback(h))
}

var oneVersion = cli.Positional{Usage: " [version]", Check: cli.Arguments(0, 1, "at most one version"), Example: " v1.37.1"}

const howUpgradesWork = `
	Static pods are replaced gracefully: one control plane at a time, after leadership
	has been handed over. If a new component fails, the node's components are rolled
	back. The patches of init and join are reapplied, and the certificates are renewed.
	The addons follow once all control planes run the new version. The kubelet and
	kubectl are not replaced: install the new ones last, then run the command again
	with --kubelet --drain. Add --replace-kubelet to download them.

	After an interruption, run the same command again: it continues where it stopped.
`

func newUpgradeApply(h *cli.Program) *cobra.Command {
	f := &upgradeFlags{apply: true}
	c := &cobra.Command{
		Use:   "apply" + oneVersion.Usage,
		Short: "Upgrade the first control plane, and with it the version of the cluster",
		Long: cli.Text(`
			Upgrade this control plane to a version of Kubernetes, and record the version in
			the cluster. Any control plane can be the first. The others and the workers follow
			with hactl upgrade node.
		`) + "\n" + cli.Text(howUpgradesWork) + "\nPhases:\n" + cli.PhaseList(upgrade.UpgradeApplyPhases()),
		Example: cli.Examples(`
			# Show what would change
			hactl upgrade apply v1.37.1 --dry-run

			hactl upgrade apply v1.37.1
		`),
		Args: oneVersion.Check,
		RunE: h.Runs(f.run(h)),
	}
	f.register(c.Flags())
	c.AddCommand(cli.NewPhases(h, "upgrade apply", oneVersion, upgrade.UpgradeApplyPhases(), upgradePhaseFlags, f.register, f.run))
	return c
}

func newUpgradeNode(h *cli.Program) *cobra.Command {
	f := &upgradeFlags{}
	c := &cobra.Command{
		Use:   "node",
		Short: "Upgrade an additional control plane or a worker",
		Long: cli.Text(`
			Upgrade this node to the version that hactl upgrade apply has recorded in the
			cluster.
		`) + "\n" + cli.Text(howUpgradesWork) + "\nPhases:\n" + cli.PhaseList(upgrade.UpgradeNodePhases()),
		Example: cli.Examples(`
			hactl upgrade node

			# After installing the new kubelet: drain the node and restart the kubelet
			hactl upgrade node --kubelet --drain

			# The same for a kubelet in /usr/local/bin, which hactl downloads
			hactl upgrade node --kubelet --replace-kubelet --drain
		`),
		RunE: h.Runs(f.run(h)),
	}
	f.register(c.Flags())
	c.AddCommand(cli.NewPhases(h, "upgrade node", cli.Positional{}, upgrade.UpgradeNodePhases(), upgradePhaseFlags, f.register, f.run))
	return c
}

func newUpgradeEtcd(h *cli.Program) *cobra.Command {
	f := &upgradeFlags{etcdStep: true}
	f.Etcd = true
	c := &cobra.Command{
		Use:   "etcd",
		Short: "Take this node's member of etcd to its next version",
		Long: cli.Text(`
			Take this node's member one step towards the etcd that comes with the cluster's
			version of Kubernetes. All members need a late patch release before any gets the
			next minor version. A minor upgrade takes one such step; if another is needed, its
			result says to run this command on each control plane.
		`),
		Example: "  hactl upgrade etcd",
		RunE:    h.Runs(f.run(h)),
	}
	cli.Describe(c.Flags(), cli.Vars{
		"allow-outage": &f.allowOutage, "dry-run": &f.DryRun,
		"ignore-preflight-errors": &f.IgnorePreflight, "kubeconfig of upgrade": &f.kubeconfig,
	})
	return c
}

func newUpgradeFinish(h *cli.Program) *cobra.Command {
	f := &upgradeFlags{apply: true, finish: true}
	c := &cobra.Command{
		Use:   "finish",
		Short: "Complete an upgrade that was started with --emulate",
		Long: cli.Text(`
			Turn off version emulation on this control plane and record that in the cluster.
			Then run hactl upgrade node on the other nodes. etcd and the addons are upgraded
			too. After that, the cluster cannot be rolled back to the previous minor version.
		`),
		Example: cli.Examples(`
			hactl upgrade finish
		`),
		RunE: h.Runs(f.run(h)),
	}
	f.register(c.Flags())
	return c
}

func newUpgradeRollback(h *cli.Program) *cobra.Command {
	f := &upgradeFlags{}
	c := &cobra.Command{
		Use:   "rollback",
		Short: "Return to the version from before the last upgrade",
		Long: cli.Text(`
			Take this control plane back to the version that it had before its last upgrade, and
			record that version in the cluster. Then run hactl upgrade node on the other nodes.
			The cluster's data and manual changes are kept. A minor upgrade can be rolled back
			only if it was made with --emulate and is not finished.
		`),
		Example: cli.Examples(`
			hactl upgrade rollback
		`),
		RunE: h.Runs(func(c *cobra.Command, _ []string, r render.Renderer) (render.Result, error) {
			in, err := f.input(c.Flags(), "", h)
			if err != nil {
				return nil, err
			}
			result, err := upgrade.Rollback(c.Context(), h.App, in, r.Title, r.Event)
			return result, cli.Placed(err, f.docs)
		}),
	}
	f.register(c.Flags())
	return c
}

func newUpgradePlan(h *cli.Program) *cobra.Command {
	f := &upgradeFlags{look: true, versionOf: func(c *config.Upgrade) string { return c.Plan.Version }}
	c := &cobra.Command{
		Use:   "plan" + oneVersion.Usage,
		Short: "Show current and target versions, and the commands to upgrade",
		Long: cli.Text(`
			Compare the versions in the cluster with the target version, by default the newest
			that this hactl installs, and list the commands to run, in order. Each minor
			version on the way is one step, shown with what is in its way. Nothing is changed.
		`),
		Example: "  hactl upgrade plan v1.37.1",
		Args:    oneVersion.Check,
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			in, err := f.input(c.Flags(), strings.Join(args, ""), h)
			if err != nil {
				return nil, err
			}
			return upgrade.UpgradePlan(c.Context(), h.App, in, r.Event)
		}),
	}
	f.register(c.Flags())
	return c
}

func newUpgradeDiff(h *cli.Program) *cobra.Command {
	f := &upgradeFlags{look: true, versionOf: func(c *config.Upgrade) string { return c.Diff.Version }}
	c := &cobra.Command{
		Use:     "diff" + oneVersion.Usage,
		Short:   "Show what an upgrade would change in the files of this node and in the cluster",
		Example: "  hactl upgrade diff v1.37.1",
		Args:    oneVersion.Check,
		RunE: h.Runs(func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
			in, err := f.input(c.Flags(), strings.Join(args, ""), h)
			if err != nil {
				return nil, err
			}
			return upgrade.UpgradeDiff(c.Context(), h.App, in, r.Event)
		}),
	}
	f.register(c.Flags())
	return c
}

// upgradePhaseFlags are the flags that all phases of an upgrade take.
var upgradePhaseFlags = []string{"config", "dry-run", "kubeconfig"}

// upgradeFlags are the flags of upgrade apply and upgrade node, named as in kubeadm.
type upgradeFlags struct {
	config.UpgradeNode // what the flags say of the configuration

	apply, look        bool                         // the command is apply; it only shows something
	versionOf          func(*config.Upgrade) string // the version for a command that only shows something
	config, kubeconfig string
	force, allowOutage bool
	emulate, finish    bool
	kubelet, drain     bool
	replaceKubelet     bool
	sources            cli.SourceFlags
	etcdStep           bool
	drainLimit         time.Duration
	consent            upgrade.Consent
	docs               *kubeadm.Documents // what --config holds; nil without it
}

func (f *upgradeFlags) register(s *pflag.FlagSet) {
	if f.look {
		cli.Describe(s, cli.Vars{
			"allow-experimental-upgrades": new(bool), "allow-release-candidate-upgrades": new(bool), "config": &f.config,
			"context-lines": new(int), "etcd-upgrade": &f.Etcd, "ignore-preflight-errors": &f.IgnorePreflight, "kubeconfig of upgrade": &f.kubeconfig,
			"print-config": new(bool), "allow-missing-template-keys": new(bool), "show-managed-fields": new(bool),
		})
		return
	}
	cli.Describe(s, cli.Vars{
		"allow-outage": &f.allowOutage, "certificate-renewal": &f.RenewCertificates, "config": &f.config, "dry-run": &f.DryRun,
		"etcd-upgrade": &f.Etcd, "ignore-preflight-errors": &f.IgnorePreflight, "kubeconfig of upgrade": &f.kubeconfig,
		"patches": &f.PatchesDir, "skip-phases": &f.SkipPhases,
		"kubelet of upgrade": &f.kubelet, "drain of upgrade": &f.drain, "drain-timeout": &f.drainLimit,
		"allow-disruption": &f.consent.AllowDisruption, "evict-unmanaged": &f.consent.EvictUnmanaged,
		"except":                     &f.consent.Exceptions,
		"replace-kubelet of upgrade": &f.replaceKubelet, "mirror": &f.sources.Mirror, "checksum-file": &f.sources.ChecksumFile,
	})
	if f.apply {
		cli.Describe(s, cli.Vars{
			"allow-experimental-upgrades": new(bool), "allow-release-candidate-upgrades": new(bool), "force of upgrade": &f.force,
			"print-config": new(bool), "yes": new(bool),
		})
		if !f.finish {
			cli.Describe(s, cli.Vars{"emulate": &f.emulate})
		}
	}
}

// input makes the use case's input. A flag that is set overrides the file.
func (f *upgradeFlags) input(flags *pflag.FlagSet, version string, h *cli.Program) (upgrade.UpgradeInput, error) {
	f.PatchesDir = cli.Absolute(f.PatchesDir)
	in := upgrade.UpgradeInput{Version: version, Config: f.UpgradeNode, Kubeconfig: cli.Absolute(f.kubeconfig), AllowOutage: f.allowOutage, Emulate: f.emulate, Finish: f.finish}
	in.Overwrite, in.EtcdStep = h.Kubeadm, f.etcdStep
	in.Kubelet, in.Drain, in.DrainLimit, in.Consent = f.kubelet, f.drain, f.drainLimit, f.consent
	if f.config != "" {
		docs, err := h.Load(f.config)
		if err != nil {
			return in, err
		}
		if docs.Upgrade == nil {
			return in, cli.Lacks(f.config, "no UpgradeConfiguration", "upgrade")
		}
		f.docs, in.Warnings, in.Timeouts = docs, slices.Concat(docs.Warnings, docs.Unused(kubeadm.KindUpgrade)), docs.Upgrade.Timeouts
		c := docs.Upgrade.Node
		if a := docs.Upgrade.Apply; f.apply {
			c = config.UpgradeNode{
				RenewCertificates: a.RenewCertificates, DryRun: a.DryRun, Etcd: a.Etcd, IgnorePreflight: a.IgnorePreflight,
				SkipPhases: a.SkipPhases, PatchesDir: a.PatchesDir, PullPolicy: a.PullPolicy, PullSerial: a.PullSerial,
			}
			f.force = f.force || a.Force
			in.Version = cmp.Or(in.Version, a.Version)
		}
		if plan := docs.Upgrade.Plan; f.look {
			c = config.UpgradeNode{Etcd: plan.Etcd, IgnorePreflight: plan.IgnorePreflight}
			in.Version = cmp.Or(in.Version, f.versionOf(docs.Upgrade))
		}
		in.Config = f.over(c, flags)
	}
	if f.force {
		in.Config.IgnorePreflight = cli.IgnoredChecks(in.Config.IgnorePreflight, []string{"VersionSkew", "KubeletVersions"})
	}
	if f.drain && !f.kubelet && flags.Lookup("kubelet") != nil {
		return in, cli.Usage("--drain is for a restart of the kubelet", "add --kubelet, or leave out --drain")
	}
	if f.apply && !f.finish && in.Version == "" {
		return in, cli.Usage("name the version to upgrade to", "for example: hactl upgrade apply "+release.Default().Version)
	}
	err := f.readSources(flags, h, &in)
	return in, err
}

// readSources adds where the kubelet comes from.
func (f *upgradeFlags) readSources(flags *pflag.FlagSet, h *cli.Program, in *upgrade.UpgradeInput) error {
	whole := flags.Lookup("kubelet") != nil // not a single phase
	if whole && f.replaceKubelet && !f.kubelet {
		return cli.Usage("--replace-kubelet is for a restart of the kubelet", "add --kubelet, or leave it out")
	}
	for _, name := range []string{"mirror", "checksum-file"} {
		if whole && !f.replaceKubelet && flags.Changed(name) && flags.Lookup(name).Annotations[cli.SettingSource] == nil {
			return cli.Usage("--"+name+" has no effect without --replace-kubelet", "add --replace-kubelet, or leave it out")
		}
	}
	sources, err := f.sources.Read(h)
	in.ReplaceKubelet, in.Mirror, in.Checksums = f.replaceKubelet, sources.Mirror, sources.Checksums
	return err
}

// over returns the settings of the file with those flags that are set.
func (f *upgradeFlags) over(c config.UpgradeNode, flags *pflag.FlagSet) config.UpgradeNode {
	for name, take := range map[string]func(){
		"certificate-renewal": func() { c.RenewCertificates = f.RenewCertificates },
		"dry-run":             func() { c.DryRun = f.DryRun },
		"etcd-upgrade":        func() { c.Etcd = f.Etcd },
		"patches":             func() { c.PatchesDir = f.PatchesDir },
	} {
		if flags.Changed(name) {
			take()
		}
	}
	c.IgnorePreflight = cli.IgnoredChecks(c.IgnorePreflight, f.IgnorePreflight)
	c.SkipPhases = append(c.SkipPhases, f.SkipPhases...)
	return c
}

// run returns the function that upgrades the node, or runs only the given phase.
func (f *upgradeFlags) run(h *cli.Program, only ...string) cli.Use {
	return func(c *cobra.Command, args []string, r render.Renderer) (render.Result, error) {
		in, err := f.input(c.Flags(), strings.Join(args, ""), h)
		if err != nil {
			return nil, err
		}
		in.Only = only
		result, err := upgrade.Upgrade(c.Context(), h.App, in, r.Title, r.Event)
		return result, cli.Placed(err, f.docs)
	}
}
