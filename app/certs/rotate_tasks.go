package certs

import (
	"cmp"
	"context"
	"net/netip"
	"path"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/certs/renewal"
	"github.com/hactl/hactl/phases/certs/rotateca"
	"github.com/hactl/hactl/phases/etcd/etcdhost"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
	"github.com/hactl/hactl/phases/lb/localbalancer"
	"github.com/hactl/hactl/phases/node/identity"
)

// rotating completes the task of a rotation for the role of this host.
type rotating struct {
	m           *app.Machine
	t           *rotateca.Task
	allowOutage bool
	// follows says that the user runs the command as a rotation asks of its other hosts.
	follows bool
}

func (x rotating) complete(ctx context.Context) error {
	m, t := x.m, x.t
	own, err := m.OwnServer(ctx)
	if err != nil {
		return err
	}
	kubeconfig := kubeletconf.Read(ctx, m.Host).Kubeconfig
	if own == "" && !nodefiles.Any(ctx, m.Host, kubeconfig) {
		return x.etcdHost(ctx)
	}
	t.EtcdUnit = nodefiles.Any(ctx, m.Host, etcdmember.UnitFile)
	names, err := m.Names(ctx)
	if err != nil {
		return err
	}
	t.Name, t.CertDir = names[0], config.DefaultCertsDir
	t.Services = []string{localbalancer.Unit, loadbalancer.SyncUnit, identity.Unit}
	t.Kubeconfigs = []string{config.FollowerConf, loadbalancer.SyncKubeconfig(ctx, m.Host)}
	if own != "" {
		return x.controlPlane(ctx, own)
	}
	t.Connect = func(context.Context) kube.API { return m.DialAPI(m.Host, "", []string{kubeconfig}) }
	return nil
}

func (x rotating) controlPlane(ctx context.Context, own string) error {
	m, t := x.m, x.t
	cluster, err := nodefiles.Cluster(ctx, m.Host, "")
	if err != nil {
		return err
	}
	r, err := m.Restarter(ctx, cluster.CertificatesDir, x.allowOutage)
	if err != nil {
		return err
	}
	t.CertDir, t.Runtime = cluster.CertificatesDir, m.Runtime
	t.Connect = func(ctx context.Context) kube.API {
		m.ConnectRunning(ctx, own, "")
		return m.API
	}
	t.Plane = &rotateca.ControlPlane{
		Restarter: r, Healthy: m.Healthy, Settled: x.settled,
		RestartMounters: func(ctx context.Context, files []string) ([]string, error) {
			running := renewal.Running{Node: t.Name, Restarter: r, API: t.Connect(ctx), Serves: func(context.Context) bool { return true }}
			return renewal.RestartMounters(ctx, m.Host, running, files)
		},
	}
	if cluster.Datastore != nil {
		return nil
	}
	access := health.LocalEtcd(ctx, m.Host)
	client := cmp.Or(access.External, memberClient(t.CertDir, access.Endpoints))
	if access.External != nil {
		x.useExternal(client)
	}
	t.Plane.Members = func(ctx context.Context) ([]etcd.Member, error) {
		c, hangUp, err := m.DialExternalEtcd(ctx, m.Host, client)
		if err != nil {
			return nil, err
		}
		defer func() { _ = hangUp() }()
		return c.Members(ctx)
	}
	return nil
}

// memberClient returns how a host with a member reaches etcd.
func memberClient(certDir string, endpoints []string) *config.ExternalEtcd {
	c := app.StackedCredentials(certDir)
	return &config.ExternalEtcd{Endpoints: endpoints, CAFile: c.CA, CertFile: c.Cert, KeyFile: c.Key}
}

func (x rotating) useExternal(client *config.ExternalEtcd) {
	x.t.ExternalEtcd = func(ctx context.Context) (etcd.Store, func() error, error) {
		return x.m.DialStore(ctx, x.m.Host, client)
	}
}

func (x rotating) settled(ctx context.Context, api kube.API) (*config.Cluster, error) {
	if err := x.m.MayBegin(ctx, app.CARotation, api); err != nil {
		return nil, err
	}
	return publish.FetchCluster(ctx, api)
}

func (x rotating) etcdHost(ctx context.Context) error {
	m, t := x.m, x.t
	flags, unit, err := x.findMember(ctx)
	if err != nil {
		return err
	}
	t.Name, t.CertDir = flags("name"), path.Dir(path.Dir(flags("trusted-ca-file")))
	member := &etcdhost.Task{
		Host: m.Host, Name: t.Name, Runtime: etcdhost.StaticPod, DataDir: flags("data-dir"), Now: m.Now,
		Etcd: m.EtcdWith(t.CertDir, etcd.OverlayConfig{}),
	}
	member.Address, err = netip.ParseAddr(etcd.HostOf(flags("initial-advertise-peer-urls")))
	if err != nil || !flags.Is(t.Name, member.PeerURL()) {
		return faults.CodeUnsafe.Fault("a CA rotation needs an etcd member whose peer URL is https://ADDRESS:2380", err, withoutEtcd)
	}
	if member.Timeouts.Default(); unit != "" {
		member.Runtime = etcdhost.Systemd
	}
	if m.LockEtcd != nil {
		member.Lock = func(ctx context.Context, endpoints []string) (context.Context, func(), error) {
			return m.LockEtcd(ctx, m.Host, t.CertDir, endpoints)
		}
	}
	x.useExternal(memberClient(t.CertDir, flags.ClientURLs()))
	t.Member = &rotateca.EtcdHost{
		Flags: flags, Unit: unit, InTurn: member.RestartInTurn,
		Check: func(ctx context.Context) error { return x.mayPause(ctx, member) },
	}
	return nil
}

const withoutEtcd = "if other tools run etcd, leave its CA to them: roll back, then run hactl certs rotate-ca ca front-proxy-ca sa"

// findMember returns the flags of this host's etcd, and its unit unless it is a static pod.
func (x rotating) findMember(ctx context.Context) (flags membership.Flags, unit string, err error) {
	if flags, err = etcdhost.UnitFlags(ctx, x.m.Host); err != nil || flags != nil {
		return flags, etcdmember.UnitName, err
	}
	if flags, err = membership.ReadFlags(ctx, x.m.Host, config.ManifestsDir); err != nil || flags == nil {
		fixes := []string{"run this as root on one of them", "or from here, over SSH: hactl cluster rotate-ca"}
		if x.follows {
			fixes = append(fixes, withoutEtcd)
		}
		return nil, "", faults.CodeUsage.Fault("this machine is neither a node nor an etcd host that hactl knows", err, fixes...)
	}
	socket, err := x.m.RuntimeSocket(ctx)
	if err == nil {
		x.m.OpenRuntime(socket)
		x.t.Runtime = x.m.Runtime
	}
	return flags, "", err
}

// mayPause returns a fault if etcd would lose its quorum while the member restarts.
func (x rotating) mayPause(ctx context.Context, member *etcdhost.Task) error {
	c, hangUp, err := member.Etcd(ctx, x.t.Member.Flags.ClientURLs())
	if err != nil {
		return err
	}
	defer func() { _ = hangUp() }()
	r, err := etcd.ConfirmHealth(ctx, c)
	if what, fixes := membership.AskPause(ctx, c, r, "restarts"); err == nil && what != "" && !x.allowOutage {
		return faults.CodeUnsafe.Fault(what, nil, append(fixes, "to accept an outage of some seconds: --allow-outage")...)
	}
	return err
}
