package upgrade

import (
	"context"
	"errors"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/etcdservice"
	"github.com/hactl/hactl/internal/etcd/etcdupgrade"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/templates/staticpod"
)

// withEtcd calls f with the stacked etcd and the flags of this node's member.
func (x *session) withEtcd(ctx context.Context, c *config.Cluster, f func(etcd.Cluster, membership.Flags) error) error {
	flags, err := membership.ReadFlags(ctx, x.m.Host, config.ManifestsDir)
	if err != nil || flags == nil {
		return err
	}
	cluster, hangUp, err := x.m.DialEtcd(ctx, x.m.Host, c.CertificatesDir, flags.ClientURLs())
	if err != nil {
		return err
	}
	defer func() { _ = hangUp() }()
	return f(cluster, flags)
}

func (x *session) etcdHealth(ctx context.Context, c *config.Cluster) (r etcd.Report, err error) {
	err = x.withEtcd(ctx, c, func(cluster etcd.Cluster, _ membership.Flags) error {
		r, err = etcd.AwaitHealth(ctx, cluster)
		return err
	})
	if err != nil {
		err = faults.CodePreflight.Fault("the versions of etcd's members are not known", err,
			"see what is wrong: hactl status", "or leave etcd for later: --etcd-upgrade=false")
	}
	return r, err
}

// stepEtcd takes this node's member one step towards the etcd of the cluster's release. Only a
// minor upgrade and "upgrade etcd" do that.
func (x *session) stepEtcd(ctx context.Context, c *config.Cluster, in UpgradeInput) error {
	own, goal := c.Running.Etcd, etcdupgrade.Goal(release.Nearest(c.Version))
	if own == "" || !in.Config.Etcd {
		return nil
	}
	if c.Etcd.Local.ImageTag != "" {
		if err := pinnedEtcd(c, c.Version); err != nil {
			x.notify(x.m.Warning(err.Error()))
		}
		return nil
	}
	if c.Running.Etcd = etcdupgrade.Next(own, goal, nil); etcdupgrade.Minors(own, c.Running.Etcd) == 0 {
		return nil
	}
	health, err := x.etcdHealth(ctx, c)
	c.Running.Etcd = etcdupgrade.Next(own, goal, etcdupgrade.Versions(health))
	if err == nil && c.Running.Etcd == own {
		x.notify(x.m.Warning("etcd stays at " + own + " on this node until the other members have caught up"))
	}
	return err
}

// pinnedEtcd warns of a configuration that keeps etcd from following a version of Kubernetes.
func pinnedEtcd(c *config.Cluster, version string) error {
	if l := c.Etcd.Local; l != nil && etcdupgrade.Minors(l.ImageTag, release.Nearest(version).Etcd) > 0 {
		return faults.Warningf("etcd.local.imageTag keeps etcd at %s; to follow Kubernetes, remove it and run: %s", l.ImageTag, etcdupgrade.Command)
	}
	return nil
}

func (x *session) refuseEtcdStep(ctx context.Context, c *config.Cluster) error {
	switch {
	case x.own == "" || c.Etcd.Local == nil:
		return faults.CodeUsage.Fault("this node runs no member of a stacked etcd", nil, "run it on a control plane that does")
	case c.Etcd.Local.ImageTag != "":
		return faults.CodePreflight.Fault("the configuration sets etcd's version", nil,
			"change or remove etcd.local.imageTag with: hactl apply")
	case c.Emulated() != "":
		return faults.CodePreflight.Fault("etcd stays while the cluster can go back to v"+c.Emulated(), nil, "first run: hactl upgrade finish")
	case ownVersion(ctx, x.m) != c.Version:
		return faults.CodePreflight.Fault("this node does not have "+c.Version+" yet", nil, "first run: hactl upgrade node")
	}
	return nil
}

// runningEtcd returns the tag of this node's member, "" if there is none. For an image without a
// version in its name, it asks the member.
func (x *session) runningEtcd(ctx context.Context, c *config.Cluster) string {
	pod, err := staticpod.Read(ctx, x.m.Host, config.ManifestsDir, roster.Etcd)
	if err != nil || c.Etcd.Local == nil {
		return ""
	}
	if tag := roster.Tag(staticpod.Main(pod).Image); release.Etcd(tag).Minor() != "" {
		return tag
	}
	health, _ := x.etcdHealth(ctx, c)
	for _, m := range health.Members {
		if m.Err == nil && m.HasPeer(membership.PodFlags(pod)("initial-advertise-peer-urls")) {
			return m.Version + "-0"
		}
	}
	return ""
}

// etcdChange returns the tags of this node's member before and after the run; to is "" if its
// manifest stays.
func (x *session) etcdChange(ctx context.Context, s *common) (from, to string, err error) {
	manifests, err := s.pods.Manifests(ctx)
	if err == nil && manifests[roster.Etcd] != nil {
		var pod corev1.Pod
		if err = yaml.Unmarshal(manifests[roster.Etcd], &pod); err == nil {
			to = roster.Tag(staticpod.Main(&pod).Image)
		}
	}
	return x.runningEtcd(ctx, &s.config.Cluster), to, err
}

// judgeEtcd refuses a new version that breaks etcd's rules, wherever it comes from.
func (x *session) judgeEtcd(ctx context.Context, s *common) error {
	from, to, err := x.etcdChange(ctx, s)
	if err != nil || etcdupgrade.Minors(from, to) == 0 {
		return err
	}
	health, err := x.etcdHealth(ctx, &s.config.Cluster)
	if err != nil {
		return err
	}
	return etcdupgrade.Judge(from, to, health)
}

// etcdSpreadCheck is the preflight check EtcdVersions.
func (x *session) etcdSpreadCheck(c *config.Cluster) faults.Check {
	return faults.Check{Name: "EtcdVersions", Run: func(ctx context.Context) error {
		health, _ := x.etcdHealth(ctx, c) // other checks report members that do not answer
		return etcdupgrade.JudgeSpread(health)
	}}
}

// prepareEtcd gives this node's member the raft snapshot that its new version may need.
func (x *session) prepareEtcd(ctx context.Context, s *common) error {
	from, to, err := x.etcdChange(ctx, s)
	if err != nil || etcdupgrade.Minors(from, to) <= 0 {
		return err
	}
	minor, _ := release.Etcd(to).Record()
	force := etcdupgrade.ForceSnapshot
	switch {
	case minor.RaftSnapshot:
	case nodefiles.Any(ctx, x.m.Host, etcdservice.RetiredUnit): // kubespray has turned the v2 API on
		force = etcdupgrade.ForceNewSnapshot
	default:
		return nil
	}
	return x.withEtcd(ctx, &s.config.Cluster, func(cluster etcd.Cluster, flags membership.Flags) error {
		log, ok := cluster.(etcdupgrade.Log)
		if !ok {
			return errors.New("this client of etcd cannot make it write a raft snapshot")
		}
		return force(ctx, x.m.Host, flags, from, log)
	})
}

// etcdRemaining returns the members that lack the minor version of the release's etcd, once the
// upgrade of the control planes no longer moves them.
func (x *session) etcdRemaining(ctx context.Context, s *common) []string {
	c := &s.config.Cluster
	if c.Running.Etcd == "" || c.Etcd.Local.ImageTag != "" || s.addonsWait() != "" || s.dryRun {
		return nil
	}
	health, err := x.etcdHealth(ctx, c)
	if err != nil {
		x.notify(x.m.Warning(err.Error()))
	}
	var names []string
	for _, m := range health.Members {
		if etcdupgrade.Minors(m.Version, release.Nearest(c.Version).Etcd) > 0 {
			names = append(names, m.Title())
		}
	}
	return names
}
