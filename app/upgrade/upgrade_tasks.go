package upgrade

import (
	"cmp"
	"context"
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/machine/prepare"
	"github.com/hactl/hactl/phases/node/kubelet"
	"github.com/hactl/hactl/phases/upgrade"
)

// risingTasks is newUpgrading for a run in which etcd follows if the node gets a later minor version, and
// gets its fixes with any later release.
func (x *session) risingTasks(ctx context.Context, c *config.Init, in UpgradeInput) (*Upgrading, error) {
	own, rises := c.Cluster.Running.Etcd, x.rises(ctx, &c.Cluster)
	if rises {
		if err := x.stepEtcd(ctx, &c.Cluster, in); err != nil {
			return nil, err
		}
	}
	if rises || x.advances(ctx, &c.Cluster) {
		x.fixEtcd(ctx, c, own, in)
	}
	return x.newUpgrading(ctx, c, in)
}

// newUpgrading makes the tasks that write a configuration. completeUpgrade must follow.
func (x *session) newUpgrading(ctx context.Context, c *config.Init, in UpgradeInput) (s *Upgrading, err error) {
	s = &Upgrading{goal: "Kubernetes " + c.Cluster.Version, edits: upgrade.Edits{}}
	s.common.NodeTasks = &s.NodeTasks
	if err := x.fillTasks(ctx, &s.common, c, in.options()); err != nil {
		return nil, err
	}
	if in.Kubelet {
		s.Kubelet.Program = &kubelet.Program{
			API: x.m.API, Version: s.target, DryRun: in.Config.DryRun,
			Drain: in.Drain, DrainLimit: in.DrainLimit, Consent: in.Consent,
		}
		if s.restarter != nil {
			s.Kubelet.Program.Replace = s.restarter.RestartKubelet
		}
	}
	changes := s.backup.KubeletChanges
	s.backup.KubeletChanges = func(ctx context.Context) (bool, error) {
		differs, err := changes(ctx)
		return differs && !s.kubeletStays, err
	}
	if s.download, err = x.downloadTask(&c.Cluster, in); err != nil {
		return nil, err
	}
	return s, x.chooseDNS(ctx, s)
}

// completeUpgrade makes the tasks keep manual changes and renew certificates, and sets the preflight
// checks, with those of the command.
func (x *session) completeUpgrade(ctx context.Context, s *Upgrading, in UpgradeInput, checks ...faults.Check) error {
	if err := x.carryEdits(ctx, s, in); err != nil {
		return err
	}
	restarts, err := x.renewalTask(ctx, &s.common)
	if err != nil {
		return err
	}
	s.keep = cmp.Or(s.pods.NoPods(), s.keep)
	switch {
	case s.keep != "":
	case !in.Config.RenewCertificates:
		s.keep = "--certificate-renewal=false"
	case !restarts:
		s.keep = "the control plane does not change"
	}
	x.setChecks(&s.common, s.programChecks()...)
	x.addVersionChecks(ctx, s, in)
	t := &s.Preflight
	t.Images = s.keptImages(t.Images)
	t.Extra = append(slices.Concat(t.Extra, checks), faults.Check{Name: manualCheck, Run: s.conflicts})
	if !s.pods.Worker {
		t.Extra = append(t.Extra, addons.AdmissionCheck(&s.addons))
	}
	return nil
}

// programChecks are the preflight checks of the kubelet that the run starts.
func (s *Upgrading) programChecks() []faults.Check {
	switch {
	case s.download != nil:
		return []faults.Check{prepare.KubeletCheck(s.download)}
	case s.Kubelet.Program != nil:
		return []faults.Check{kubelet.InstalledCheck(&s.Kubelet)}
	}
	return nil
}

// chooseDNS keeps the version of CoreDNS, unless this run belongs to a minor upgrade.
func (x *session) chooseDNS(ctx context.Context, s *Upgrading) error {
	if s.pods.Worker || x.rises(ctx, &s.config.Cluster) || upgrade.CameFromEarlierMinor(ctx, x.m.Host, s.target) {
		return nil
	}
	return addons.AdoptVersion(ctx, x.m.API, s.addons.Limit, s.addons.Cluster)
}

// addVersionChecks adds the preflight checks of what a new version no longer supports.
func (x *session) addVersionChecks(ctx context.Context, s *Upgrading, in UpgradeInput) {
	t, c := &s.Preflight, &s.config.Cluster
	t.Extra = append(t.Extra, s.kubeletCheck())
	if in.Emulate || x.rises(ctx, c) {
		t.Extra = append(t.Extra, s.removedAPIsCheck())
	}
	if s.emulated != "" { // no kubelet may be newer
		t.KubernetesVersion = release.Nearest(s.emulated).Version
	}
}
