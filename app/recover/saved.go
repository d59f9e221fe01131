package recover

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/controlplane/atrest"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/controlplane"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/templates/staticpod"
)

// savedCluster is the cluster of a snapshot.
type savedCluster struct {
	content *snapshot.Content
	node    host.Files // of the node that saved it
	api     kube.API
	record  *nodefiles.Record // of that node, empty if it had none
	planes  []corev1.Node
	// endpoint is that of the saved cluster, zero if it had none. It also leads to control planes
	// that have joined after the snapshot.
	endpoint config.HostPort
	moved    bool // it gets another endpoint
	dumped   bool // its datastore was not etcd

	address    netip.Addr           // of the node that saved it
	own        []netip.Prefix       // the addresses of this machine
	modes      map[string]host.Info // of its files
	foreign    []string             // files of which this machine has other versions
	hasKubelet bool                 // the snapshot has the kubelet's files
	// newer says that its configuration may have fields that hactl does not know.
	newer    bool
	warnings []string
}

func (s *savedCluster) warnf(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(s.warnings, text) {
		s.warnings = append(s.warnings, text)
	}
}

// openSaved reads what the snapshot says of its cluster.
func openSaved(ctx context.Context, content *snapshot.Content) (s *savedCluster, err error) {
	s = &savedCluster{content: content}
	if s.node, err = content.Files(ctx); err != nil {
		return nil, err
	}
	if s.api, err = content.Cluster(ctx); err != nil {
		return nil, err
	}
	if s.planes, err = roster.Nodes(ctx, s.api); err != nil {
		return nil, err
	}
	if s.modes, err = content.Modes(); err != nil {
		return nil, err
	}
	s.hasKubelet = nodefiles.Any(ctx, s.node, kubeletConfig)
	s.newer = release.TooNew(roster.Tag(s.image(ctx, roster.APIServer)))
	record, err := nodefiles.ReadJournal(ctx, s.node)
	s.record = cmp.Or(record, &nodefiles.Record{})
	return s, err
}

// savedConfig returns the configuration of the saved cluster for this node.
func savedConfig(ctx context.Context, m *app.Machine, in RestoreInput, saved *savedCluster, notify func(workflow.Event)) (*config.Init, error) {
	was, err := netip.ParseAddrPort(strings.TrimPrefix(staticpods.ServerURL(ctx, saved.node), "https://"))
	if err != nil {
		return nil, faults.CodeUsage.Fault("the snapshot is not of a control plane", nil).With(
			faults.Here.Run("use one that a control plane has saved", "hactl etcd snapshot list"))
	}
	saved.address = was.Addr()
	if saved.own, err = m.Addresses(); err != nil {
		return nil, err
	}
	if err := saved.deriveConfig(ctx); err != nil {
		return nil, err
	}
	cluster, warnings, err := publish.FetchJoin(ctx, saved.api, time.Second)
	if err == nil {
		err = publish.FetchOwn(ctx, saved.api, time.Second, cluster)
	}
	if err != nil {
		return nil, err
	}
	for _, w := range warnings {
		notify(m.Warning(w))
	}
	if err := saved.chooseDatastore(cluster, in); err != nil {
		return nil, err
	}
	if cluster.Etcd.External != nil && cluster.Datastore == nil {
		saved.warnf("the configuration names an external etcd, but the saved node ran its own member, and so will this one")
		cluster.Etcd = config.Etcd{}
	}
	atrest.FollowNode(ctx, saved.node, cluster) // during a change, the configuration is ahead of the node
	cluster.Running.Etcd = saved.etcdTag(ctx)
	c := in.Config
	endpoint, virtual := c.Cluster.ControlPlaneEndpoint, c.Cluster.LoadBalancer
	ports := c.Cluster.PreviousPorts
	saved.endpoint = cluster.ControlPlaneEndpoint
	c.Cluster, c.DryRun = *cluster, in.DryRun
	c.Local.Port = cmp.Or(c.Local.Port, was.Port())
	endpoint.Port = cmp.Or(endpoint.Port, config.DefaultBindPort)
	isSaved := endpoint.Host == saved.endpoint.Host && endpoint.Port == cmp.Or(saved.endpoint.Port, config.DefaultBindPort)
	if !endpoint.IsZero() && !isSaved {
		c.Cluster.ControlPlaneEndpoint, c.Cluster.LoadBalancer, saved.moved = endpoint, nil, true
	}
	if virtual != nil { // the saved load balancer keeps its other settings
		lb := *cmp.Or(cluster.LoadBalancer, virtual)
		lb.VirtualIP, lb.Bits = virtual.VirtualIP, virtual.Bits
		c.Cluster.LoadBalancer = &lb
	}
	c.Cluster.PreviousPorts = cmp.Or(ports, c.Cluster.PortsKeptFrom(cluster, was.Port()))
	c.Cluster.NextPort = 0
	if err := m.CompleteInit(ctx, c, func(label string) (string, error) { return m.Version(ctx, label, notify) }); err != nil {
		return nil, err
	}
	if c.Cluster.ControlPlaneEndpoint.IsZero() {
		saved.moved = c.Local.Address != was.Addr()
	}
	if err := checkEndpoint(c, saved); err != nil {
		return nil, err
	}
	if saved.newer {
		if saved.moved {
			saved.warnf("the cluster is newer than this hactl, which leaves ConfigMap kubeadm-config alone; set controlPlaneEndpoint there")
		}
		return c, nil
	}
	return c, keepManual(ctx, m, c, saved, notify)
}

// checkEndpoint refuses an endpoint that was the address of a lost control plane.
func checkEndpoint(c *config.Init, saved *savedCluster) error {
	endpoint := c.Cluster.ControlPlaneEndpoint
	for _, n := range saved.planes {
		if !slices.Contains(roster.Addresses(&n), endpoint.Host) || slices.ContainsFunc(saved.own, func(p netip.Prefix) bool { return p.Addr().String() == endpoint.Host }) {
			continue
		}
		return faults.CodeUsage.Fault(fmt.Sprintf("the endpoint of the cluster, %s, was the address of %s, and this machine does not have it", endpoint, n.Name), nil,
			"give this machine that address, so that all nodes find the cluster again",
			"or choose another endpoint, and let the workers join again: --control-plane-endpoint ADDRESS:PORT")
	}
	return nil
}

// keepManual adds the flags to the configuration that users have added to the saved
// manifests by hand, and the volumes that these need.
func keepManual(ctx context.Context, m *app.Machine, c *config.Init, saved *savedCluster, notify func(workflow.Event)) error {
	was, err := nodefiles.Cluster(ctx, saved.node, c.Cluster.CertificatesDir)
	if err != nil {
		return err
	}
	made, _, err := controlplane.Pods(ctx, &controlplane.Task{Files: saved.node, Cluster: &c.Cluster, Local: c.Local, Timeouts: c.Timeouts})
	if err != nil {
		return err
	}
	for i, of := range []struct{ was, now *config.Component }{
		{&was.APIServer, &c.Cluster.APIServer}, {&was.ControllerManager, &c.Cluster.ControllerManager}, {&was.Scheduler, &c.Cluster.Scheduler},
	} {
		for _, arg := range of.was.ExtraArgs {
			if _, known := staticpod.Flag(made[i], arg.Name); known {
				continue
			}
			of.now.ExtraArgs = append(of.now.ExtraArgs, arg)
			for _, v := range of.was.ExtraVolumes {
				mounted := slices.ContainsFunc(made[i].Spec.Containers[0].VolumeMounts, func(have corev1.VolumeMount) bool { return have.MountPath == v.MountPath }) ||
					slices.ContainsFunc(of.now.ExtraVolumes, func(have config.HostPathMount) bool { return have.MountPath == v.MountPath })
				if !mounted && strings.HasPrefix(arg.Value+"/", v.MountPath+"/") {
					of.now.ExtraVolumes = append(of.now.ExtraVolumes, v)
				}
			}
			notify(m.Warning(fmt.Sprintf("%s --%s was added to the saved manifest by hand; it is now in the configuration of the cluster", made[i].Name, arg.Name)))
		}
	}
	return nil
}

// otherPlanes returns the control planes whose Nodes a restore on a node with this name leaves out.
func (s *savedCluster) otherPlanes(name string) (others []string) {
	for _, n := range s.planes {
		if n.Name != name {
			others = append(others, n.Name)
		}
	}
	return others
}
