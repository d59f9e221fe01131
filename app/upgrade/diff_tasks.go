package upgrade

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/cmdline"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/certs/kubeconfig"
	"github.com/hactl/hactl/phases/certs/pki"
	"github.com/hactl/hactl/phases/controlplane/drift"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
	"github.com/hactl/hactl/templates/staticpod"
)

// target is the configuration that a node is compared with or brought to, at the versions
// that it runs. The zero target is what the cluster has.
type target struct {
	// cluster is nil if it is still to be read.
	cluster *config.Cluster
	// change leads to cluster; nil if the cluster has that already.
	change *reconfiguration
	// withoutAdopted disregards the changes that were adopted.
	withoutAdopted bool
}

// configTasks makes the tasks that bring this node to a target. They leave the ConfigMaps with
// the configuration alone.
func (x *session) configTasks(ctx context.Context, in ReconfigureInput, to target) (s *configuring, err error) {
	m := x.m
	if err := m.LoadJournal(ctx); err != nil {
		return nil, err
	}
	if to.withoutAdopted && m.Record != nil {
		maps.DeleteFunc(m.Record.Patches, func(name, _ string) bool { return strings.HasPrefix(name, nodefiles.AdoptedPatches) })
	}
	if to.cluster == nil {
		if to.cluster, err = fetchCluster(ctx, m, m.API, apiLimit(), x.notify); err != nil {
			return nil, err
		}
	}
	c, err := x.nodeConfig(ctx, to.cluster, "", in.options())
	if err != nil {
		return nil, err
	}
	s = &configuring{common: common{NodeTasks: &app.NodeTasks{}}}
	if err := x.fillTasks(ctx, &s.common, c, in.options()); err != nil {
		return nil, err
	}
	if to.withoutAdopted {
		s.adopted = &drift.Objects{}
	}
	s.leaveAlone(m.API, func(o kube.Object) bool { return s.adopted.Leave(o) || s.isConfiguration(o) })
	if !s.pods.Worker {
		if err := addons.AdoptVersion(ctx, m.API, s.addons.Limit, s.addons.Cluster); err != nil {
			return nil, err
		}
	}
	if to.change != nil {
		to.change.addons(s.addons.Cluster, &c.Cluster)
	}
	if _, err := x.renewalTask(ctx, &s.common); err != nil {
		return nil, err
	}
	driftTasks(ctx, m, s, to)
	x.setChecks(&s.common)
	return s, nil
}

// driftTasks completes the common tasks with those that only a comparison has.
func driftTasks(ctx context.Context, m *app.Machine, s *configuring, to target) {
	c := s.config
	if version := ownVersion(ctx, m); version != "" {
		c.Cluster.Version = version // the upgrade of this node is yet to come
	}
	record := nodefiles.Record{}
	if m.Record != nil {
		record = *m.Record
	}
	if to.withoutAdopted {
		record.Adopted = nil
	}
	s.Kubelet.Flags = cmp.Or(record.Adopted[config.KubeletDir+"/kubeadm-flags.env"], record.KubeletFlags)
	s.certs.Exact, s.certs.Only = true, s.certs.Misnamed(ctx, record.Adopted)
	s.PKI, s.Kubeconfig = m.CertificateTasks(ctx, c, pki.OwnKeyFiles, kubeconfig.JoinFiles)
	m.Closers = append(m.Closers, s.PKI.Keys.Close)
	unmarked := c.Node
	unmarked.Taints = nil // users may have removed them
	s.Node.Node = &unmarked
	s.token.Host, s.token.Kubeconfig = m.Host, nodefiles.Conf("admin.conf")
	s.Renewal = m.RenewalTimer(&c.Cluster, "")
	s.Renewal.Wanted = s.Renewal.Recorded(ctx)
	s.Renewal.Host = drift.KeepStopped(s.Renewal.Host, record.Adopted)
	s.Identity = m.IdentityTask(c)
	s.saving = autosnapshot.Setup{Host: drift.KeepStopped(m.Host, record.Adopted), Dir: snapshot.Dir}
	s.saving.Recorded(ctx)
	s.Balancing = m.Balancing(c, func() kube.API { return s.publish.API })
	s.Balancing.Force, s.Balancing.KeepBackends = true, true
	if unit, err := m.Host.ReadFile(ctx, loadbalancer.SyncFile); err == nil {
		if command := cmdline.OfUnit(unit); len(command) > 0 {
			s.Balancing.Executable = func() (string, error) { return command[0], nil }
		}
	}
}

// ownVersion returns the version of this node's control plane, "" if its components have
// several or none.
func ownVersion(ctx context.Context, m *app.Machine) string {
	var tags []string
	for _, component := range staticpods.Components()[1:] {
		if pod, err := staticpod.Read(ctx, m.Host, config.ManifestsDir, component); err == nil {
			tags = append(tags, roster.Tag(staticpod.Main(pod).Image))
		}
	}
	if tags = slices.Compact(tags); len(tags) != 1 {
		return ""
	}
	if _, err := version.ParseSemantic(tags[0]); err != nil {
		return ""
	}
	return tags[0]
}

// isConfiguration reports whether an object holds the configuration that Diff compares with.
func (s *configuring) isConfiguration(o kube.Object) bool {
	switch kube.Title(o) {
	case "ConfigMap kube-system/kubeadm-config", "ConfigMap kube-system/kubelet-config", "ConfigMap kube-system/hactl-config":
		return true
	case "ConfigMap kube-system/kube-proxy":
		return s.addons.Cluster.KubeProxyGiven
	}
	return false
}
