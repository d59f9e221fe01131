package upgrade

import (
	"context"
	"errors"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/etcdupgrade"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/upgrade/obstacle"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/upgrade"
	"github.com/hactl/hactl/templates/staticpod"
)

// removedAPIsCheck is the preflight check RemovedAPIs.
func (s *Upgrading) removedAPIsCheck() faults.Check {
	return faults.Check{Name: "RemovedAPIs", Run: func(ctx context.Context) error {
		used, err := obstacle.ReadRequested(ctx, s.survey.API, s.survey.Through)
		return errors.Join(err, obstacle.APIs(ctx, s.survey.API, used, release.Nearest(s.target)), s.checkRuntimeConfig(ctx))
	}}
}

// checkRuntimeConfig judges the manifest that this node's API server is about to get.
func (s *Upgrading) checkRuntimeConfig(ctx context.Context) error {
	if s.pods.Worker {
		return nil
	}
	manifests, err := s.pods.Manifests(ctx)
	if err != nil || manifests[roster.APIServer] == nil {
		return err
	}
	var pod corev1.Pod
	if err := yaml.Unmarshal(manifests[roster.APIServer], &pod); err != nil {
		return err
	}
	main := staticpod.Main(&pod)
	return obstacle.Parse(roster.APIServer, "its manifest", slices.Concat(main.Command, main.Args)).RuntimeConfig(s.target)
}

// findObstacles adds to each hop what works before it, and not afterwards.
func (x *session) findObstacles(ctx context.Context, s *Upgrading, p *upgrade.Plan, from string) error {
	api, nodes := s.survey.API, &corev1.NodeList{}
	pods, err := roster.Pods(ctx, api, "")
	if err := errors.Join(err, api.List(ctx, nodes, "", "")); err != nil {
		return err
	}
	used, unanswered := obstacle.ReadRequested(ctx, api, s.survey.Through)
	components := startedWith(pods, s.addons.Cluster, from)
	kubelet, external := s.Kubelet.Running(ctx, api), x.externalVersions(ctx, &s.config.Cluster)
	for i, hop := range p.Path {
		for j := range components {
			p.Report(i, components[j].advance(hop))
		}
		p.Report(i, s.kubeletObstacles(ctx, hop.Version, kubelet, hop.Version))
		if release.Older(from, config.Minor(hop.Version)) {
			r := release.Nearest(hop.Version)
			p.Report(i, errors.Join(
				unanswered, obstacle.APIs(ctx, api, used, r), obstacle.Runtimes(nodes.Items, r), obstacle.CRIO(nodes.Items, r),
				pinnedEtcd(&s.config.Cluster, hop.Version), obstacle.ExternalEtcd(external, r)))
		}
		from, kubelet = hop.Version, hop.Version
	}
	return nil
}

// component is what a program is started with, and its version before the next hop.
type component struct {
	obstacle.Settings
	version string
}

func (c *component) advance(hop upgrade.Hop) error {
	from := c.version
	if c.version = hop.Version; c.Component == roster.Etcd {
		c.version = hop.Etcd
	}
	if c.Component == roster.Etcd {
		return errors.Join(c.Removed(from, c.version), obstacle.EtcdV2(from, c.version), obstacle.WeakEtcd(from, c.version))
	}
	return c.Removed(from, c.version)
}

// startedWith returns the static pods of all control planes, and kube-proxy.
func startedWith(pods []corev1.Pod, c *config.Cluster, version string) []component {
	var list []component
	for i, pod := range pods {
		if len(pod.Spec.Containers) == 0 {
			continue
		}
		main := staticpod.Main(&pods[i])
		tag := roster.Tag(main.Image)
		s := obstacle.Parse(pod.Labels["component"], "its manifest on "+pod.Spec.NodeName, slices.Concat(main.Command, main.Args))
		if s.Component == roster.Etcd { // the upgrade replaces kubeadm's own flags
			own := release.Etcd(tag).Flags()
			maps.DeleteFunc(s.Flags, func(name, value string) bool { return value != "" && own[name] == value })
		}
		list = append(list, component{s, tag})
	}
	proxy := obstacle.Settings{Component: addons.KubeProxy, Place: "ConfigMap kube-system/kube-proxy", Gates: c.KubeProxy.FeatureGates}
	return append(list, component{proxy, version})
}

// externalVersions returns those of the members of an external etcd that answer.
func (x *session) externalVersions(ctx context.Context, c *config.Cluster) []string {
	if c.Etcd.External == nil || c.Datastore != nil {
		return nil
	}
	cluster, hangUp, err := x.m.DialExternalEtcd(ctx, x.m.Host, c.Etcd.External)
	if err != nil {
		return nil
	}
	defer func() { _ = hangUp() }()
	health, _ := etcd.AwaitHealth(ctx, cluster)
	return etcdupgrade.Versions(health)
}
