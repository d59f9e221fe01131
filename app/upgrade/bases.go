package upgrade

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	kubeletconfig "k8s.io/kubelet/config/v1beta1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// bases returns what this node's files and the addons may have been before manual changes, the
// likeliest first. Cluster is the configuration that the upgrade brings.
func (x *session) bases(ctx context.Context, cluster *config.Cluster) (renderings, error) {
	applied, appliedErr := rollout.ReadApplied(ctx, x.m.Host)
	others, begunErr := rollout.Begun(ctx, x.m.Host)
	if err := errors.Join(appliedErr, begunErr); err != nil {
		return nil, err
	}
	if applied.Config != nil {
		return x.renderConfigs(ctx, cluster.Version, slices.Insert(others, 0, applied.Config)...)
	}
	latest, err := rollout.Read(ctx, x.m.API, apiLimit())
	if err != nil {
		return nil, err
	}
	previous, err := latest.Previous()
	if err != nil {
		return nil, err
	}
	bases, err := x.unrecordedBases(ctx, cluster)
	if err != nil {
		return nil, err
	}
	more, err := x.renderConfigs(ctx, cluster.Version, append(others, previous...)...)
	for name, docs := range more {
		bases[name] = append(bases[name], docs...)
	}
	return bases, err
}

// unrecordedBases is for a node that has not recorded its configuration. Its files were made from
// the cluster's, unless that was edited since, as kubeadm's users do before an upgrade. Then the
// defaults take its place: what the configuration sets counts as new, and a third value as a conflict.
func (x *session) unrecordedBases(ctx context.Context, cluster *config.Cluster) (renderings, error) {
	api := kube.Patient(x.m.API, apiLimit())
	clusterEdit, clusterErr := rollout.EditedAt(ctx, api, rollout.ClusterConfigMap)
	kubeletEdit, kubeletErr := rollout.EditedAt(ctx, api, rollout.KubeletConfigMap)
	bases, err := x.renderConfigs(ctx, cluster.Version, cluster)
	if err := errors.Join(clusterErr, kubeletErr, err); err != nil || clusterEdit.IsZero() && kubeletEdit.IsZero() {
		return bases, err
	}
	defaults, err := x.renderConfigs(ctx, cluster.Version, withoutSettings(cluster))
	for name, docs := range defaults {
		edited := clusterEdit
		if name == kubeletFile {
			edited = kubeletEdit
		}
		var written time.Time // not known of an object
		if path.IsAbs(name) {
			info, _ := x.m.Host.Stat(ctx, name)
			written = info.Changed
		}
		if edited.After(written) {
			bases[name] = docs
		}
	}
	return bases, err
}

// withoutSettings returns a configuration without what users set for components and images.
func withoutSettings(cluster *config.Cluster) *config.Cluster {
	c := *cluster
	c.APIServer, c.Scheduler = config.Component{}, config.Component{}
	c.ControllerManager = config.Component{ExtraArgs: slices.DeleteFunc(slices.Clone(c.ControllerManager.ExtraArgs), func(a config.Arg) bool {
		return !strings.HasPrefix(a.Name, "node-cidr-mask-size") // the pod subnet may be invalid without
	})}
	c.ImageRepository, c.DNS.ImageRepository = "", ""
	c.Kubelet, c.KubeletKeys, c.KubeletGiven = kubeletconfig.KubeletConfiguration{}, config.KubeletKeys{}, false
	if c.Etcd.Local != nil {
		c.Etcd.Local = &config.LocalEtcd{DataDir: c.Etcd.Local.DataDir}
	}
	return &c
}
