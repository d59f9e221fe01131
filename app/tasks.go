package app

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/hactl/hactl/certs"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/config/release"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/bootstrap/claim"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/certs/autorenew"
	"github.com/hactl/hactl/phases/certs/kubeconfig"
	"github.com/hactl/hactl/phases/certs/pki"
	"github.com/hactl/hactl/phases/controlplane"
	"github.com/hactl/hactl/phases/controlplane/encryption"
	"github.com/hactl/hactl/phases/controlplane/ready"
	"github.com/hactl/hactl/phases/controlplane/rootless"
	"github.com/hactl/hactl/phases/datastore"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/etcd/member"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/lb/lbcheck"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
	"github.com/hactl/hactl/phases/machine/preflight"
	"github.com/hactl/hactl/phases/node/identity"
	"github.com/hactl/hactl/phases/node/kubelet"
	"github.com/hactl/hactl/phases/node/marknode"
	"github.com/hactl/hactl/templates/staticpod"
)

// NodeTasks are the tasks that init, join and upgrade share.
type NodeTasks struct {
	Preflight    preflight.Task
	Journal      claim.Journal
	PKI          pki.Task
	Kubeconfig   kubeconfig.Task
	ControlPlane controlplane.Task
	Kubelet      kubelet.Task
	Ready        ready.Task
	Node         marknode.Task
	Endpoint     lbcheck.Check
	Datastore    datastore.Task
	Balancing    loadbalancer.OnNode
	Renewal      autorenew.Setup
	Snapshots    autosnapshot.Setup
	Identity     identity.Task
	PodNetwork   podnetwork.Task
	Encryption   encryption.Setup
}

// PlaneTasks sets the tasks of a control plane that init and join share, and
// returns that of its member. Own is this node's API server.
func (m *Machine) PlaneTasks(t *NodeTasks, c *config.Init, environ []string, own kube.API, alone bool) member.Task {
	cl, accounts := &c.Cluster, rootless.For(m.Host, &c.Cluster)
	t.ControlPlane = controlplane.Task{Files: m.Host, Cluster: cl, Local: c.Local, Timeouts: c.Timeouts, Environ: environ, Dir: config.ManifestsDir, Accounts: accounts}
	if m.Files == nil {
		t.ControlPlane.Replace = staticpods.Node{Host: m.Host, Runtime: m.Runtime, Name: c.Node.Name}.Replacer(own, alone)
	}
	t.Ready = ready.Task{Host: m.Host, API: own, Runtime: m.Runtime, Cluster: cl, Timeouts: c.Timeouts, Dir: config.ManifestsDir, Healthy: m.Healthy}
	t.Node = marknode.Task{API: own, Cluster: cl, Node: &c.Node, Limit: c.Timeouts.Kubelet}
	return member.Task{
		Files: m.Host, Cluster: cl, Local: c.Local, NodeName: c.Node.Name, Timeouts: c.Timeouts,
		Dir: config.ManifestsDir, Accounts: accounts,
	}
}

// PreflightOf returns what the checks of init and join share.
func (m *Machine) PreflightOf(c *config.Init, controlPlane bool) preflight.Task {
	t := preflight.Task{
		Host: m.Host, Runtime: m.Runtime, Worker: !controlPlane,
		NodeName: c.Node.Name, AdvertiseAddress: c.Local.Address, BindPort: int(c.Local.Port),
		EndpointHost:      c.Cluster.ControlPlaneEndpoint.Host,
		KubernetesVersion: c.Cluster.Version, Newest: release.Newest().Version,
		Subnets:      slices.Concat(c.Cluster.Networking.PodSubnets, c.Cluster.Networking.ServiceSubnets),
		Manifests:    config.ManifestsDir,
		ExternalEtcd: c.Cluster.Etcd.External != nil,
		PullPolicy:   string(c.Node.PullPolicy), PullSerial: c.Node.PullSerial,
		SwapAllowed:     allows(c.Cluster.Kubelet.FailSwapOn),
		CgroupV1Allowed: allows(c.Cluster.Kubelet.FailCgroupV1),
		Ignore:          c.Node.IgnorePreflight,
		DryRun:          c.DryRun,
		Now:             m.Now,
	}
	t.PodSubnets = c.Cluster.Networking.PodSubnets
	_, t.HasNodeIP = config.LastArg(c.Node.KubeletArgs, "node-ip")
	if m.Program != "kubeadm" {
		t.Cluster, t.Patched = &c.Cluster, c.PatchesDir != ""
	}
	if controlPlane {
		t.Images = c.Cluster.Images()
		if l := c.Cluster.Etcd.Local; l != nil {
			t.EtcdDataDir = l.DataDir
		}
	}
	return t
}

// allows says whether a kubelet setting that refuses something is off.
func allows(refuses *bool) bool { return refuses != nil && !*refuses }

// StartupLimit is the one that the manifest on disk gives.
func (s *NodeTasks) StartupLimit(ctx context.Context, name string) (time.Duration, error) {
	limit := s.ControlPlane.Timeouts.ControlPlane
	pod, err := staticpod.Read(ctx, s.ControlPlane.Files, config.ManifestsDir, name)
	if err != nil {
		return 0, err
	}
	for _, c := range pod.Spec.Containers {
		if p := c.StartupProbe; p != nil && c.Name == name {
			limit = time.Duration(p.FailureThreshold) * time.Duration(p.PeriodSeconds) * time.Second
		}
	}
	return limit, nil
}

// AlgorithmOf returns that of a cluster's new keys.
func AlgorithmOf(c *config.Cluster) certs.Algorithm {
	algorithm, err := certs.ParseAlgorithm(c.EncryptionAlgorithm)
	if err != nil {
		return certs.RSA2048 // of a cluster that knows more than this hactl
	}
	return algorithm
}

// CertificateTasks are the tasks of what a control plane signs for itself, with
// keys that are made ahead for the files that are to be written.
func (m *Machine) CertificateTasks(ctx context.Context, c *config.Init, keys func(*pki.Task) []string, confs func(*kubeconfig.Task) []string) (pki.Task, kubeconfig.Task) {
	cl := &c.Cluster
	algorithm := AlgorithmOf(cl)
	p := pki.Task{
		Host: m.Host, Dir: cl.CertificatesDir, Algorithm: algorithm,
		CAValidity: cl.CAValidity, Validity: cl.CertificateValidity,
		NodeName: c.Node.Name, AdvertiseAddress: c.Local.Address, EndpointHost: cl.ControlPlaneEndpoint.Host,
		ServiceDomain: cl.Networking.DNSDomain, FirstServiceIPs: []netip.Addr{cl.FirstServiceAddress()},
		APIServerSANs: cl.APIServerSANs, ExternalEtcd: cl.ForeignEtcd() != nil, Now: m.Now,
	}
	if l := cl.Etcd.Local; l != nil {
		p.EtcdServerSANs, p.EtcdPeerSANs = l.ServerCertSANs, l.PeerCertSANs
	}
	k := kubeconfig.Task{
		Host: m.Host, Dir: config.KubernetesDir, CertDir: cl.CertificatesDir, ClusterName: cl.Name,
		Endpoint: "https://" + c.Endpoint().String(), LocalEndpoint: c.Local.URL(),
		NodeName: c.Node.Name, Algorithm: algorithm, Validity: cl.CertificateValidity, Now: m.Now,
	}
	pool := certs.NewPool(algorithm, nodefiles.MissingKeys(ctx, m.Host, slices.Concat(keys(&p), confs(&k))))
	p.Keys, k.Keys = pool, pool
	return p, k
}

// UsersCheck finds, before anything is written, users that a control plane
// without root cannot run as.
func (m *Machine) UsersCheck(c *config.Cluster) faults.Check {
	return faults.Check{Name: "Users", Run: func(ctx context.Context) error {
		return rootless.Problem(ctx, m.Host, c)
	}}
}

// RenewalTimer returns the input of the phases that set up the timer.
func (m *Machine) RenewalTimer(c *config.Cluster, metrics string) autorenew.Setup {
	return autorenew.Setup{Host: m.Host, Wanted: c.RenewCertificates == config.On, Executable: m.Executable, CertDir: c.CertificatesDir, Metrics: metrics}
}

// RenewalState reads what the timer has done.
func (m *Machine) RenewalState(ctx context.Context) (*health.Renewal, error) {
	r := &health.Renewal{Next: autorenew.Next(ctx, m.Host)}
	status, err := m.Host.Services().Status(ctx, autorenew.Timer)
	if err != nil {
		return r, err
	}
	r.Enabled = status.Exists && status.Active
	last, err := autorenew.ReadRecord(ctx, m.Host)
	if last != nil {
		r.Last, r.Renewed, r.Error = &last.Began, last.Renewed, last.Error
	}
	return r, err
}

// IdentityTask makes the task of the phases. Those of a join with a token need more.
func (m *Machine) IdentityTask(c *config.Init) identity.Task {
	t := identity.Task{
		Host: m.Host, Key: m.Identity, Node: c.Node.Name, Strict: c.Cluster.NodeIdentity == config.IdentityStrict,
		Executable: m.Executable, DryRun: m.Files != nil, Now: m.Now, API: m.DialAPI(m.Host, "", []string{nodefiles.Conf("kubelet.conf")}),
	}
	t.Serving = c.Cluster.Hardened()
	if m.Objects != nil {
		t.API = m.Objects
	}
	return t
}

// StrictIdentity reports whether the cluster has config.IdentityStrict.
func StrictIdentity(ctx context.Context, api kube.API) (bool, error) {
	c := &config.Cluster{}
	err := publish.FetchOwn(ctx, api, wait.Busy, c)
	return c.NodeIdentity == config.IdentityStrict, err
}
