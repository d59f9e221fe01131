package upgrade

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/controlplane"
	"github.com/hactl/hactl/phases/upgrade"
)

// fetchCluster reads the configuration that all nodes share.
func fetchCluster(ctx context.Context, m *app.Machine, api kube.API, limit time.Duration, notify func(workflow.Event)) (*config.Cluster, error) {
	reading := workflow.Reporting(ctx, "connect", notify, m.Now)
	cluster, warnings, err := publish.FetchJoin(reading, api, limit)
	if err == nil {
		err = publish.FetchOwn(reading, api, limit, cluster)
	}
	for _, w := range warnings {
		notify(m.Warning(w))
	}
	return cluster, explainSilence(err)
}

// upgradeConfig returns the configuration that an upgrade gives this node, and the version that the
// cluster has stored.
func (x *session) upgradeConfig(ctx context.Context, in UpgradeInput) (c *config.Init, stored string, err error) {
	in.Timeouts.Default()
	cluster, err := fetchCluster(ctx, x.m, x.m.API, in.Timeouts.KubernetesAPI, x.notify)
	if err != nil {
		return nil, "", err
	}
	c, err = x.nodeConfig(ctx, cluster, in.Version, in.options())
	return c, cluster.Version, err
}

// applyConfig is upgradeConfig with what the cluster emulates at in.Version.
func (x *session) applyConfig(ctx context.Context, in UpgradeInput) (*config.Init, error) {
	c, stored, err := x.upgradeConfig(ctx, in)
	if err != nil {
		return nil, err
	}
	return c, x.emulate(in, stored, &c.Cluster)
}

// nodeConfig completes a configuration of the cluster with what is known of this node, and gives it
// a version unless that is "".
func (x *session) nodeConfig(ctx context.Context, cluster *config.Cluster, version string, o options) (*config.Init, error) {
	m, own := x.m, x.own
	o.Timeouts.Default()
	c := config.NewInit()
	c.Cluster, c.Timeouts, c.DryRun, c.PatchesDir = *cluster, o.Timeouts, o.DryRun, o.PatchesDir
	c.Node.IgnorePreflight, c.Node.PullPolicy, c.Node.PullSerial = o.IgnorePreflight, o.PullPolicy, o.PullSerial
	if err := x.setVersion(ctx, &c.Cluster, version); err != nil {
		return nil, err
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
	if err := refuseVersion(cluster.Version, c.Cluster.Version); err != nil {
		return nil, err
	}
	c.Cluster.Running.Etcd = x.runningEtcd(ctx, &c.Cluster)
	return c, nil
}

// setVersion gives a cluster a version, or the one behind a label. "" changes nothing.
func (x *session) setVersion(ctx context.Context, c *config.Cluster, version string) (err error) {
	if version == "" {
		return nil
	}
	stored := c.Version
	if c.Version = version; c.VersionIsLabel() {
		// An interrupted upgrade is ahead of the configuration. Preflight names servers that do not answer.
		servers, _ := survey(x.m, x.kubeconfig).Servers(ctx)
		running := slices.MaxFunc([]string{stored, upgrade.Versions{Servers: servers}.Newest()}, release.Compare)
		version, err = x.m.VersionFrom(ctx, version, running, x.notify)
	}
	c.SetVersion(version)
	return err
}

// refuseVersion refuses a version outside the table, and names a step that is possible.
func refuseVersion(from, to string) error {
	err := config.Installable(to)
	if err == nil {
		return nil
	}
	fixes := []string{"this hactl installs " + release.Range()}
	switch next, exists := release.Nearest(from).Next(); {
	case release.TooOld(from):
		oldest := release.Oldest().Version
		fixes = append(fixes, "use kubeadm up to the minor version before "+oldest+", then: hactl upgrade apply "+oldest)
	case exists:
		fixes = append(fixes, "the next possible step is: hactl upgrade apply "+next.Version)
	default:
		fixes = append(fixes, "use a hactl that was made for that version: hactl version")
	}
	return faults.CodePreflight.Fault(err.Error(), nil, fixes...)
}
