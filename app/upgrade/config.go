package upgrade

import (
	"context"
	"net/netip"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/controlplane"
	"github.com/hactl/hactl/phases/port/host"
	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/phases/publish"
	"github.com/hactl/hactl/phases/shared/membership"
	"github.com/hactl/hactl/phases/shared/roster"
	"github.com/hactl/hactl/templates/staticpod"
)

// fetchCluster reads the configuration that all nodes share.
func fetchCluster(ctx context.Context, m *app.Machine, api kube.API, limit time.Duration, notify func(phases.Event)) (*config.Cluster, error) {
	reading := phases.Reporting(ctx, "connect", notify, m.Now)
	cluster, warnings, err := publish.FetchJoin(reading, api, limit)
	if err == nil {
		err = publish.FetchOwn(reading, api, limit, cluster)
	}
	for _, w := range warnings {
		notify(m.Warning(w))
	}
	return cluster, explainSilence(err)
}

// upgradeConfig returns the configuration that an upgrade gives this node.
func upgradeConfig(ctx context.Context, m *app.Machine, in UpgradeInput, own string, notify func(phases.Event)) (*config.Init, error) {
	in.Timeouts.Default()
	cluster, err := fetchCluster(ctx, m, m.API, in.Timeouts.KubernetesAPI, notify)
	if err != nil {
		return nil, err
	}
	x := session{m: m, own: own, output: eventsOnly(notify)}
	return x.nodeConfig(ctx, cluster, in)
}

// nodeConfig completes a configuration of the cluster with what is known of this node.
func (x *session) nodeConfig(ctx context.Context, cluster *config.Cluster, in UpgradeInput) (*config.Init, error) {
	m, own := x.m, x.own
	in.Timeouts.Default()
	c := config.NewInit()
	c.Cluster, c.Timeouts, c.DryRun, c.PatchesDir = *cluster, in.Timeouts, in.Config.DryRun, in.Config.PatchesDir
	c.Node.IgnorePreflight, c.Node.PullPolicy, c.Node.PullSerial = in.Config.IgnorePreflight, in.Config.PullPolicy, in.Config.PullSerial
	if err := emulate(ctx, m, in, &c.Cluster); err != nil {
		return nil, err
	}
	if in.Version != "" {
		c.Cluster.Version = in.Version
	}
	names, err := m.Names(ctx)
	if err != nil {
		return nil, err
	}
	c.Node.Name = names[0]
	if c.Node.CRISocket, err = m.RuntimeSocket(ctx); err != nil {
		return nil, err
	}
	if at, err := netip.ParseAddrPort(strings.TrimPrefix(own, "https://")); err == nil {
		c.Local.Address, c.Local.Port = at.Addr(), at.Port()
		t := app.NodeTasks{ControlPlane: controlplane.Task{Files: m.Host, Timeouts: c.Timeouts}}
		if c.Timeouts.ControlPlane, err = t.StartupLimit(ctx, controlplane.APIServer); err != nil {
			return nil, err
		}
	}
	if own == "" { // a worker's address is not needed, and it may have no default route
		c.Default()
		c.Local.Address = c.Cluster.FirstServiceAddress()
	}
	if err := m.CompleteInit(ctx, c, func(label string) (string, error) { return m.Version(ctx, label, x.notify) }); err != nil {
		return nil, err
	}
	if err := config.Installable(c.Cluster.Version); err != nil {
		return nil, phases.CodePreflight.Fault(err.Error(), nil, "use a hactl that was made for that version: hactl version")
	}
	return c, nil
}

// emulate changes what the cluster emulates, before it gets the new version. etcd goes
// last, because an earlier one does not read the data of a later minor version.
func emulate(ctx context.Context, m *app.Machine, in UpgradeInput, c *config.Cluster) error {
	now, to := config.Minor(c.Version), config.Minor(in.Version)
	switch {
	case in.Finish && c.Emulated() == "":
		return phases.CodeUsage.Fault("the cluster does not emulate an earlier version, so there is nothing to finish", nil)
	case in.Finish:
		c.Emulate("")
		if c.Etcd.Local != nil && olderEtcd(c.Etcd.Local.ImageTag) && c.Etcd.Local.ImageRepository == "" {
			local := *c.Etcd.Local
			local.ImageTag = ""
			c.Etcd.Local = &local
		}
	case c.Emulated() != "" && c.Emulated() == to: // back to the earlier version
		c.Emulate("")
	case !in.Emulate || c.Emulated() != "":
	case now == to:
		return phases.CodeUsage.Fault(in.Version+" is of the minor version that the cluster has, so there is nothing to emulate", nil,
			"upgrade without --emulate")
	default:
		c.Emulate(now)
		if pod, err := staticpod.Read(ctx, m.Host, config.ManifestsDir, membership.PodName); err == nil && c.Etcd.Local != nil {
			local := *c.Etcd.Local
			local.ImageTag = roster.Tag(staticpod.Main(pod).Image)
			c.Etcd.Local = &local
		}
	}
	return nil
}

// olderEtcd reports whether a tag is that of an earlier etcd than hactl's.
func olderEtcd(tag string) bool {
	v, err := version.ParseSemantic(tag)
	return err == nil && v.LessThan(version.MustParseSemantic(config.EtcdTag))
}

// keepEtcd returns the configuration with the etcd that this node runs if that is newer
// than hactl's: a later kubeadm may have installed it. With older, it also keeps an earlier
// one, which only an upgrade replaces.
func keepEtcd(ctx context.Context, files host.Files, c *config.Cluster, older bool) *config.Cluster {
	pod, err := staticpod.Read(ctx, files, config.ManifestsDir, membership.PodName)
	if err != nil || c.Etcd.Local == nil || c.Etcd.Local.ImageTag != "" {
		return c
	}
	tag := roster.Tag(staticpod.Main(pod).Image)
	if _, err := version.ParseSemantic(tag); err != nil || tag == config.EtcdTag || olderEtcd(tag) && !older {
		return c
	}
	own, local := *c, *c.Etcd.Local
	local.ImageTag, own.Etcd.Local = tag, &local
	return &own
}
