package upgrade

import (
	"context"
	"slices"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/defaults/unasked"
	"github.com/hactl/hactl/internal/etcd/etcdupgrade"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/upgrade"
	"github.com/hactl/hactl/templates/staticpod"
)

// mayFixEtcd reports whether a run may give this node's member a later patch release than kubeadm's.
func (x *session) mayFixEtcd(ctx context.Context, c config.Cluster, in UpgradeInput) bool {
	if c.Running.Etcd == "" || !in.Config.Etcd || c.Emulated() != "" {
		return false
	}
	pod, err := staticpod.Read(ctx, x.m.Host, config.ManifestsDir, roster.Etcd)
	isEdited := err != nil || staticpod.Main(pod).Image != c.EtcdImage() // by hand, or with a patch
	situation := defaults.Situation{Origin: unasked.Origin(ctx, x.m.API), IsChosen: c.ChoosesEtcd() || isEdited}
	return x.m.Decide(defaults.FixedPatches, situation) == defaults.Apply
}

// fixEtcd replaces the tag that a run has chosen by the newest patch release, if this node can get that.
// The member runs own.
func (x *session) fixEtcd(ctx context.Context, c *config.Init, own string, in UpgradeInput) {
	before, fixed := c.Cluster, c.Cluster
	before.Running.Etcd = own
	fixed.Running.Etcd = etcdupgrade.Fixed(own, c.Cluster.Running.Etcd)
	if fixed.Running == c.Cluster.Running {
		return
	}
	if !x.mayFixEtcd(ctx, before, in) {
		x.takeOfferedEtcd(ctx, c, own)
		return
	}
	isExtraRestart := c.Cluster.Running.Etcd == own && !in.EtcdStep
	if isExtraRestart {
		if why := x.whyEtcdKeepsRunning(ctx, &before); why != "" {
			x.notify(x.m.Warning("etcd stays at " + own + " on this node, because " + why + "; to take the fix later: " + etcdupgrade.Command))
			return
		}
	}
	x.m.OpenRuntime(c.Node.CRISocket)
	if x.m.ObtainImage(ctx, fixed.EtcdImage(), c.Node.PullPolicy, x.notify) {
		c.Cluster.Running = fixed.Running
	}
}

// takeOfferedEtcd gives a member that changes anyway the newest patch release, if this node can get only that.
func (x *session) takeOfferedEtcd(ctx context.Context, c *config.Init, own string) {
	newest, exists := x.m.NewestEtcdInstead(&c.Cluster)
	if !exists || c.Cluster.Running.Etcd == own {
		return
	}
	x.m.OpenRuntime(c.Node.CRISocket)
	quiet := func(workflow.Event) {} // preflight reports an image that is missing
	canGet := func(image string) bool { return x.m.ObtainImage(ctx, image, c.Node.PullPolicy, quiet) }
	if usual := c.Cluster.EtcdImage(); !canGet(usual) && canGet(newest.Image) {
		x.notify(x.m.Warning("this node takes " + newest.Image + ", because it cannot get " + usual))
		newest.Take()
	}
}

// whyEtcdKeepsRunning returns why the upgrade would refuse to restart this node's member, or "".
func (x *session) whyEtcdKeepsRunning(ctx context.Context, c *config.Cluster) string {
	health, err := x.etcdHealth(ctx, c)
	isUnfit := func(m etcd.MemberHealth) bool { return m.Err != nil || m.Learner || len(m.Alarms) > 0 }
	switch {
	case err != nil, len(health.Members) == 0, slices.ContainsFunc(health.Members, isUnfit):
		return "not all members are healthy"
	case !etcdupgrade.RestartsFreely(len(health.Members)):
		return "the other member alone has no quorum"
	}
	for _, m := range health.Members {
		if upgrade.CheckSpace(ctx, x.m.Host, m.Size) != nil {
			return "there is no room for its snapshot"
		}
	}
	return ""
}

// advances reports whether this control plane gets a later release. Like rises, it holds until the last
// manifest is replaced.
func (x *session) advances(ctx context.Context, c *config.Cluster) bool {
	return slices.ContainsFunc(staticpods.Components()[1:], func(component string) bool {
		pod, err := staticpod.Read(ctx, x.m.Host, config.ManifestsDir, component)
		return err == nil && release.Older(roster.Tag(staticpod.Main(pod).Image), c.Version)
	})
}
