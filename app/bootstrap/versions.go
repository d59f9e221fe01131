package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/claim"
	"github.com/hactl/hactl/phases/bootstrap/token"
	"github.com/hactl/hactl/phases/machine/preflight"
	"github.com/hactl/hactl/phases/node/marknode"
)

// versionCheck is the preflight check to ignore for a version that hactl does not know.
// The node then gets the files of the nearest one.
const versionCheck = "KubernetesVersion"

func acceptsAnyVersion(n *config.Node) bool {
	return slices.ContainsFunc(n.IgnorePreflight, func(name string) bool {
		return strings.EqualFold(name, versionCheck) || strings.EqualFold(name, "all")
	})
}

// checkVersion refuses what init cannot install. A restore or a migration keeps what exists.
func (in InitInput) checkVersion() error {
	c := in.Config
	problems := c.Cluster.InstallProblems()
	if acceptsAnyVersion(&c.Node) {
		problems = c.Cluster.StoreProblems()
	}
	if len(problems) == 0 || in.Saved != nil || in.Moves || !in.needsVersion() {
		return nil
	}
	return &config.InvalidError{Problems: problems}
}

// checkVersion refuses a cluster whose version hactl does not know.
func (j *joiner) checkVersion() error {
	version, fix := j.config.Cluster.Version, "use a newer hactl"
	if acceptsAnyVersion(&j.config.Node) || !release.TooOld(version) && !release.TooNew(version) {
		return nil
	}
	if release.TooOld(version) {
		fix = "join with kubeadm, or upgrade the cluster to v" + release.Oldest().Minor() + " with it first"
	}
	return faults.CodePreflight.Fault("the cluster runs Kubernetes "+textfile.Foreign(version),
		errors.New("this hactl installs "+release.Range()), fix,
		"or join with the files of v"+release.Nearest(version).Minor()+": --ignore-preflight-errors="+versionCheck)
}

// checkSkew compares this node's versions with those of the other control planes. It puts their
// etcd into the images that preflight pulls after its checks.
func (j *joiner) checkSkew(ctx context.Context, s *Joining, admin kube.API, t *preflight.Task) error {
	member, cluster := s.member, j.config.Cluster
	member.API, member.Etcd = admin, nil // this node has no certificate for etcd yet
	tag, err := member.RunningTag(ctx)
	if i := slices.Index(t.Images, cluster.EtcdImage()); i >= 0 {
		cluster.Running.Etcd = tag
		t.Images[i] = cluster.EtcdImage()
	}
	if newest, exists := j.NewestEtcdInstead(&cluster); exists && tag == "" { // no member's pod is published yet
		t.AllowFallback(cluster.EtcdImage(), newest)
	}
	if present, exists := j.PresentEtcdInstead(ctx, &cluster); exists && tag != "" && member.MembersShareMinor(ctx) {
		t.AllowFallback(cluster.EtcdImage(), preflight.Fallback{Image: present.Image, Take: func() {
			present.Take()
			s.member.Cluster.Running = cluster.Running
		}})
	}
	return errors.Join(err, claim.MatchVersion(ctx, admin, j.config.Node.Name, cluster.Version))
}

// withRunningEtcd lets a phase render the etcd that the other members run.
func withRunningEtcd(p workflow.Phase[Joining]) workflow.Phase[Joining] {
	observe, apply := p.Observe, p.Apply
	if observe != nil {
		p.Observe = func(ctx context.Context, s *Joining) (workflow.State, error) {
			if err := s.chooseEtcd(ctx); err != nil {
				return workflow.Missing, err
			}
			return observe(ctx, s)
		}
	}
	p.Apply = func(ctx context.Context, s *Joining) error {
		if err := s.chooseEtcd(ctx); err != nil {
			return err
		}
		return apply(ctx, s)
	}
	return p
}

func (s *Joining) chooseEtcd(ctx context.Context) (err error) {
	if running := &s.member.Cluster.Running; running.Etcd == "" {
		running.Etcd, err = s.member.RunningTag(ctx)
	}
	return err
}

func (s *Joining) rightsTask() *token.Task {
	return &token.Task{API: s.member.API, Limit: s.member.Timeouts.KubernetesAPI}
}

// socketTask uses the kubelet's own credentials.
func (s *Joining) socketTask() *marknode.Task {
	return &marknode.Task{API: s.Identity.API, Cluster: s.Kubelet.Cluster, Node: s.Kubelet.Node, Limit: s.Kubelet.HealthLimit, Worker: true}
}

// chooseNewEtcd gives a new cluster the newest patch release of its etcd. The result lets preflight fall back to
// kubeadm's. Without preflight, the node takes kubeadm's if it has only that.
func chooseNewEtcd(ctx context.Context, m *app.Machine, in InitInput) func(*preflight.Task) {
	c := &in.Config.Cluster
	nothing := func(*preflight.Task) {}
	if in.Saved != nil || in.Moves {
		return nothing
	}
	back, hasChoice := etcdChoice(m.Ports, c)
	if !hasChoice {
		return nothing
	}
	if present, exists := m.PresentEtcdInstead(ctx, c); exists && !m.HasImage(ctx, back.Image) {
		back = present
	}
	name := preflight.InitPhase().Name
	runsPreflight := !slices.Contains(in.Skip, name) && (len(in.Only) == 0 || slices.Contains(in.Only, name))
	if !runsPreflight && !m.HasImage(ctx, c.EtcdImage()) && m.HasImage(ctx, back.Image) {
		back.Take()
	}
	return func(t *preflight.Task) { t.AllowFallback(c.EtcdImage(), back) }
}

// etcdChoice gives an etcd that has yet to start its release, and returns the one for a machine that cannot get that.
func etcdChoice(p app.Ports, c *config.Cluster) (preflight.Fallback, bool) {
	if back, isNewer := p.PreferNewEtcd(c); isNewer || c.Running.Etcd != "" {
		return back, isNewer
	}
	return p.NewestEtcdInstead(c)
}

// etcdAdvice warns of kubeadm's etcd if that has a published weakness, and the cluster gets it.
func etcdAdvice(c *config.Cluster) []string {
	weakness, fixedIn := release.Etcd(c.EtcdTag()).Advisory()
	if weakness == "" || c.Etcd.Local == nil || c.Etcd.Local.ImageTag != "" {
		return nil
	}
	return []string{fmt.Sprintf("etcd %s %s; set etcd.local.imageTag to an image of %s or later", c.EtcdTag(), weakness, fixedIn)}
}
