package upgrade

import (
	"cmp"
	"context"
	"strings"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/templates/staticpod"
)

// emulate changes what a cluster emulates that goes from one version to c.Version.
func (x *session) emulate(in UpgradeInput, from string, c *config.Cluster) error {
	now, to, emulated := config.Minor(from), config.Minor(c.Version), c.Emulated()
	switch {
	case emulated == to:
		x.endEmulation(c)
	case !in.Emulate || emulated != "":
	case now == to:
		return faults.CodeUsage.Fault(in.Version+" is of the minor version that the cluster has, so there is nothing to emulate", nil,
			"upgrade without --emulate")
	case release.Nearest(to).Emulation == release.NoEmulation:
		return faults.CodeUsage.Fault("Kubernetes v"+to+" cannot emulate v"+now, nil,
			"upgrade without --emulate, after saving a snapshot: hactl etcd snapshot save")
	default:
		c.Emulate(now)
	}
	return nil
}

// endEmulation also removes the tag with which earlier versions of hactl held etcd meanwhile.
// It is recognized as the default of the emulated release; any other tag is the user's.
func (x *session) endEmulation(c *config.Cluster) {
	if c.Etcd.Local != nil && c.Etcd.Local.ImageTag == release.Nearest(c.Emulated()).Etcd {
		x.notify(x.m.Warning("etcd.local.imageTag is removed from the configuration: it is the default of v" + c.Emulated()))
		clearEtcdTag(c)
	}
	c.Emulate("")
}

func clearEtcdTag(c *config.Cluster) {
	if c.Etcd.Local != nil {
		local := *c.Etcd.Local
		local.ImageTag, c.Etcd.Local = "", &local
	}
}

// refuseWhileEmulating refuses a new kubelet, which would close the way back.
func refuseWhileEmulating(in UpgradeInput, c *config.Cluster) error {
	if emulated := c.Emulated(); emulated != "" && (in.Kubelet || in.ReplaceKubelet) {
		return faults.CodePreflight.Fault("a kubelet must not be newer than v"+emulated+", which the cluster emulates", nil,
			"upgrade the kubelets after: hactl upgrade finish")
	}
	return nil
}

// refuseBeyondEmulation refuses a version that cannot emulate what the cluster does.
func refuseBeyondEmulation(c *config.Cluster) error {
	emulated := c.Emulated()
	if next, ok := release.Nearest(emulated).Next(); ok && emulated != "" && release.Older(next.Minor(), config.Minor(c.Version)) {
		return faults.CodePreflight.Fault(c.Version+" is more than one minor version after v"+emulated+", which it would emulate", nil,
			"complete the upgrade to v"+next.Minor()+" first, with hactl upgrade apply and hactl upgrade finish")
	}
	return nil
}

// rises reports whether a configuration makes this control plane behave like a later minor version.
// It holds until the last manifest is replaced, so an interrupted upgrade continues as one.
func (x *session) rises(ctx context.Context, c *config.Cluster) bool {
	for _, component := range staticpods.Components()[1:] {
		pod, err := staticpod.Read(ctx, x.m.Host, config.ManifestsDir, component)
		if err != nil || c.Emulated() != "" {
			continue
		}
		emulated, _ := staticpod.Flag(pod, config.EmulatedVersion)
		now := cmp.Or(strings.TrimPrefix(emulated, "kube="), roster.Tag(staticpod.Main(pod).Image))
		if release.Older(now, config.Minor(c.Version)) {
			return true
		}
	}
	return false
}
