// Package upgrade has the use cases that give a running node another version or
// configuration: hactl upgrade, diff, apply, endpoint set and node refresh. All of
// them run the phases of an upgrade.
package upgrade

import (
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/etcd/etcdupgrade"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/drain"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/machine/preflight"
	"github.com/hactl/hactl/phases/node/kubelet"
	"github.com/hactl/hactl/phases/upgrade"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// Consent is what the operator accepts of a drain.
type Consent = drain.Consent

// UpgradeInput is what Upgrade needs from its caller.
type UpgradeInput struct {
	// Version is the one that the cluster gets. "" means that of the cluster's
	// configuration, for all nodes after the first.
	Version string
	// Config has the settings that all nodes have.
	Config   config.UpgradeNode
	Timeouts config.Timeouts
	// Kubeconfig is an administrator's file; "" means this node's.
	Kubeconfig  string
	AllowOutage bool
	// Emulate makes the new version behave like the present minor version, so that the
	// cluster can go back. Finish ends that.
	Emulate, Finish bool
	// Kubelet restarts the kubelet with the installed version, Drain evicts the pods of
	// the node before that, within DrainLimit.
	Kubelet, Drain bool
	DrainLimit     time.Duration
	Consent        Consent
	Warnings       []string
	// Only is a path as users type it.
	Only []string
	// Overwrite lets the configuration win over manual changes, as kubeadm does. The place of
	// etcd's data and the encryption keys stay protected.
	Overwrite bool
	// EtcdStep takes this node's member of etcd one step towards that of the cluster's release.
	EtcdStep bool
	// ReplaceKubelet downloads and installs the kubelet first. Mirror is a URL or an absolute
	// directory, Checksums the output of sha256sum; "" means what Kubernetes publishes.
	ReplaceKubelet    bool
	Mirror, Checksums string
}

// Upgrade takes this node to another version of Kubernetes. Title gets the title of the
// run, notify its events.
func Upgrade(ctx context.Context, a *app.App, in UpgradeInput, title func(string), notify func(workflow.Event)) (*UpgradeResult, error) {
	cmd := in.command()
	o, err := app.Options(cmd.phases, in.Only, in.Config.SkipPhases, notify, a.Now)
	if err != nil {
		return nil, err
	}
	x, err := begin(ctx, a, app.Command(cmd.name, o.Only), in.access(), output{title, notify})
	if err != nil {
		return nil, err
	}
	defer x.close()
	if x.own == "" && cmd.begins {
		return nil, faults.CodeUsage.Fault("an upgrade begins on a control plane, and this node is a worker", nil,
			"run it on a control plane", "then run on this node: hactl upgrade node")
	}
	r, err := x.upgrade(ctx, in, cmd, o)
	if err == nil && len(o.Only) == 0 {
		x.updateServices(ctx)
	}
	return r, err
}

func (in *UpgradeInput) access() ReconfigureInput {
	return ReconfigureInput{DryRun: in.Config.DryRun, AllowOutage: in.AllowOutage, Kubeconfig: in.Kubeconfig}
}

// withNeeded adds to phases that run alone those that belong to them.
func withNeeded(only []string) []string {
	all := slices.Clone(only)
	for _, path := range only {
		switch name, _, _ := strings.Cut(path, "/"); name {
		case upgrade.PodsPhase().Name:
			all = append(all, upgrade.GuardPhase().Name, upgrade.ServingPhase().Name, kubelet.FlagsPhase().Name)
			all = append(all, backupPhase().Name, rollout.BeginPhase().Name, certsPhase) // kubeadm renews in that phase
		case kubelet.ConfigPhase().Name:
			all = append(all, backupPhase().Name, rollout.BeginPhase().Name)
			all = append(all, kubelet.FlagsPhase().Name, kubelet.SocketPhase().Name)
		case kubelet.VersionPhase().Name:
			all = append(all, kubelet.FlagsPhase().Name)
		case publish.ConfigPhase().Name:
			all = append(all, rollout.NoteEditsPhase().Name)
		case addons.Phase().Name:
			all = append(all, versionsPhase, addons.RunningPhase().Name)
		}
	}
	return all
}

func (x *session) upgrade(ctx context.Context, in UpgradeInput, cmd command, o workflow.Options) (*UpgradeResult, error) {
	for _, w := range in.Warnings {
		x.notify(x.m.Warning(w))
	}
	if err := x.mayBegin(ctx, app.Upgrade); err != nil {
		return nil, err
	}
	o.Only = withNeeded(o.Only)
	in.Kubelet = in.Kubelet || slices.Contains(o.Only, kubelet.VersionPhase().Name)
	in.ReplaceKubelet = in.ReplaceKubelet || slices.Contains(o.Only, downloadPhase().Name)
	if err := x.m.LoadJournal(ctx); err != nil {
		return nil, err
	}
	s, err := cmd.build(x, ctx, in)
	if err != nil {
		return nil, err
	}
	s.limitEdits(o)
	if err := x.judgeWithoutPreflight(ctx, s, o); err != nil {
		return nil, err
	}
	s.partial = !in.Config.Etcd || len(o.Skip) > 0
	if slices.Contains(o.Skip, addons.Phase().Name) {
		o.Skip = append(o.Skip, addons.RunningPhase().Name)
	}
	if len(o.Only) == 0 {
		x.title("upgrade of " + s.Kubelet.Node.Name + " to " + s.goal)
	}
	if err := workflow.Run(ctx, cmd.phases, s, o); err != nil {
		return nil, err
	}
	if err := x.m.NotePatches(ctx, in.Only, in.Config.PatchesDir); err != nil {
		return nil, err
	}
	return &UpgradeResult{
		Node: s.Kubelet.Node.Name, Version: s.target, Kubelet: s.Kubelet.Running(ctx, x.m.API),
		Etcd: x.runningEtcd(ctx, &s.config.Cluster), EtcdRemaining: x.etcdRemaining(ctx, &s.common),
		Kept:      s.edits.Kept(),
		Remaining: s.behind, Emulated: s.emulated, DryRun: x.m.Report(), alone: len(o.Only) > 0,
	}, nil
}

// judgeWithoutPreflight refuses conflicts for a phase that runs alone, and warns of them if the
// user skips the preflight checks.
func (x *session) judgeWithoutPreflight(ctx context.Context, s *Upgrading, o workflow.Options) error {
	name := preflight.UpgradePhase().Name
	for _, conflict := range faults.Findings(s.conflicts(ctx)) {
		switch {
		case slices.Contains(o.Skip, name):
			x.notify(x.m.Warning(conflict.Error()))
		case len(o.Only) > 0 && !slices.Contains(o.Only, name):
			return conflict
		}
	}
	return nil
}

// UpgradeDiff shows what Upgrade would change in files and objects of this node. It
// changes nothing.
func UpgradeDiff(ctx context.Context, a *app.App, in UpgradeInput, notify func(workflow.Event)) (*UpgradeResult, error) {
	in.Config.DryRun, in.Config.RenewCertificates = true, false
	cmd := in.command()
	o, err := app.Options(cmd.phases, in.Only, append(in.Config.SkipPhases, preflight.UpgradePhase().Name), notify, a.Now)
	if err != nil {
		return nil, err
	}
	m := app.NewMachine(a.Ports, true)
	defer m.Close()
	x, err := connect(ctx, a, m, in.Kubeconfig, eventsOnly(notify))
	if err != nil {
		return nil, err
	}
	r, err := x.upgrade(ctx, in, cmd, o)
	if r != nil {
		r.diff = true
	}
	return r, err
}

// UpgradeResult is the result of Upgrade.
type UpgradeResult struct {
	Node    string `json:"node"`
	Version string `json:"version"`
	// Kubelet is the version of the kubelet that runs on this node.
	Kubelet string `json:"kubelet,omitempty"`
	// Remaining are the control planes that are still to be upgraded.
	Remaining []string `json:"remaining,omitempty"`
	// Etcd is the tag of this node's member. EtcdRemaining are the members that still need
	// "hactl upgrade etcd"; it is set once no control plane remains.
	Etcd          string   `json:"etcd,omitempty"`
	EtcdRemaining []string `json:"etcdRemaining,omitempty"`
	// Kept are the manual changes that were carried over.
	Kept []upgrade.Kept `json:"kept,omitempty"`
	// Emulated is the minor version that the cluster emulates, and can go back to.
	Emulated string         `json:"emulated,omitempty"`
	DryRun   *report.DryRun `json:"dryRun,omitempty"`

	alone, diff bool // a single phase ran; only differences are wanted
	rolledBack  bool
}

// Text writes the result for people.
func (r *UpgradeResult) Text(w io.Writer) error {
	p := report.To(w)
	if r.diff {
		if len(r.DryRun.Machine)+len(r.DryRun.Objects) == 0 {
			p.Line("Nothing would change.")
		}
		r.DryRun.PrintDetail(p)
		upgrade.PrintKept(p, r.Kept)
		return p.Err
	}
	upgrade.PrintKept(p, r.Kept)
	if r.DryRun != nil {
		r.DryRun.Print(p)
		return p.Err
	}
	if r.alone {
		return p.Err
	}
	p.Line("")
	if r.rolledBack {
		p.Line("%s is back at Kubernetes %s.", r.Node, r.Version)
	} else {
		p.Line("%s is upgraded to Kubernetes %s.", r.Node, r.Version)
	}
	if r.Etcd != "" {
		p.Line("Its member of etcd is %s.", r.Etcd)
	}
	r.printRemaining(p)
	return p.Err
}

func (r *UpgradeResult) printRemaining(p *report.Printer) {
	if len(r.EtcdRemaining) > 0 {
		p.Line("")
		p.Line("etcd needs another step to reach the minor version that comes with %s:", r.Version)
		for _, n := range r.EtcdRemaining {
			p.Line("  on %s: %s", n, etcdupgrade.Command)
		}
	}
	if len(r.Remaining) > 0 {
		p.Line("")
		p.Line("Upgrade the other control planes, one after the other:")
		for _, n := range r.Remaining {
			p.Line("  on %s: hactl upgrade node", n)
		}
	}
	if r.Emulated != "" {
		p.Line("")
		p.Line("The cluster behaves like Kubernetes %s until you run: hactl upgrade finish", r.Emulated)
		p.Line("Until then, it can go back: hactl upgrade apply v%s.x", r.Emulated)
	}
	if r.Kubelet != "" && r.Kubelet != r.Version && r.Emulated == "" {
		p.Line("")
		p.Line("The kubelet of this node is still %s. To upgrade it, install the new one, then:", r.Kubelet)
		p.Line("  hactl upgrade node --kubelet --drain")
	}
}
