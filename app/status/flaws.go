package status

import (
	"context"
	"runtime"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/config/textfile"
	"github.com/hactl/hactl/internal/addons/podparts"
	"github.com/hactl/hactl/internal/etcd/etcdupgrade"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/upgrade/flaws"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/machine/prepare"
)

// reportEtcdFlaws advises of members whose release has a known flaw.
func (x *session) reportEtcdFlaws(_ context.Context, s *health.Status) {
	if s.Report == nil {
		return
	}
	versions := map[string]string{}
	for _, m := range s.Etcd.Members {
		versions[m.Name] = m.Version
	}
	s.Advice = s.Advice.And(flaws.Advice(release.EtcdServer, versions, x.m.Now(), func(cure string) string {
		if s.Etcd.External {
			return "upgrade it to " + cure + ": for hactl's etcd hosts, " + flaws.InFile(release.EtcdServer, cure)
		}
		return "apply the configuration with etcd: {local: {imageTag: " + cure + "-0}}, and then again without that tag"
	})...)
}

// pinnedEtcd advises of a tag in the configuration that holds etcd back. The cure for a flaw sets one.
func pinnedEtcd(ctx context.Context, api kube.API) []string {
	c, err := publish.FetchCluster(ctx, api)
	if err != nil || c.Etcd.Local == nil || c.Emulated() != "" {
		return nil
	}
	tag := c.Etcd.Local.ImageTag
	later := release.Etcd(tag).Successor(c.Version)
	if later == "" {
		return nil
	}
	advice := "etcd.local.imageTag keeps etcd at " + textfile.Foreign(tag) + ", behind " + later +
		"; apply the configuration without it, so that upgrades can move etcd"
	if etcdupgrade.Minors(tag, later) > 0 {
		advice += ", and then run on each control plane: " + etcdupgrade.Command
	}
	return []string{advice}
}

// podNetworkFlaws advises of flaws in the pod network that hactl has installed.
func (x *session) podNetworkFlaws(ctx context.Context, api kube.API) (advice []string) {
	for _, part := range podparts.All() {
		set := &appsv1.DaemonSet{ObjectMeta: inSystem(part.Object)}
		if api.Get(ctx, set) != nil || len(set.Spec.Template.Spec.Containers) == 0 {
			continue
		}
		versions := map[string]string{"all nodes": podnetwork.VersionOf(set.Spec.Template.Spec.Containers[0].Image)}
		advice = append(advice, flaws.Advice(part.Software, versions, x.m.Now(), func(cure string) string {
			return flaws.InFile(part.Software, cure) + ", or " + flaws.OnNode(part.Software, cure)
		})...)
	}
	return advice
}

// runtimeFlawsCheck advises of flaws in this machine's containerd and runc. hactl cluster asks each host itself.
func (x *session) runtimeFlawsCheck() check {
	hosts := map[string]map[string]nodeinfo.Program{}
	return check{
		readMachine: func(ctx context.Context) {
			machine := prepare.Task{Host: x.m.Host, Arch: runtime.GOARCH, Programs: x.m.Programs, Socket: cri.DefaultSocket}
			hosts["this node"] = machine.Survey(ctx)
		},
		report: func(_ context.Context, s *health.Status) {
			s.Advice = s.Advice.And(flaws.OfHosts(hosts, x.m.Now(), flaws.OnNode)...)
		},
	}
}
