package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/disk"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/bootstrap/claim"
	"github.com/hactl/hactl/phases/bootstrap/joincommand"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/bootstrap/token"
	"github.com/hactl/hactl/phases/certs/kubeconfig"
	"github.com/hactl/hactl/phases/certs/pki"
	"github.com/hactl/hactl/phases/controlplane"
	"github.com/hactl/hactl/phases/etcd/external"
	"github.com/hactl/hactl/phases/etcd/member"
	"github.com/hactl/hactl/phases/lb/lbcheck"
	"github.com/hactl/hactl/phases/machine/preflight"
	"github.com/hactl/hactl/phases/node/identity"
	"github.com/hactl/hactl/phases/node/kubelet"
	"github.com/hactl/hactl/templates/patch"
	"github.com/hactl/hactl/templates/staticpod"
)

// initial makes the tasks. They share the configuration and the ports.
func initial(ctx context.Context, m *app.Machine, in InitInput) *Initial {
	c := in.Config
	cl := &c.Cluster
	s := &Initial{
		Publish: publish.Task{API: m.API, Host: m.Host, Cluster: cl, Key: c.CertificateKey, Upload: in.UploadCerts, Limit: c.Timeouts.KubernetesAPI, Now: m.Now},
		Addons:  addons.Task{API: m.API, Cluster: cl, Endpoint: c.ProxyEndpoint(), Environ: m.PodEnviron(in.Environ), Limit: c.Timeouts.KubernetesAPI},
	}
	s.Kubelet = kubelet.Task{Host: m.Host, Cluster: cl, Node: &c.Node, Dir: config.KubeletDir, ConfDir: config.KubernetesDir}
	s.Kubelet.StartEarly = m.Program == "kubeadm"
	s.Member = m.PlaneTasks(&s.NodeTasks, c, m.PodEnviron(in.Environ), m.API, len(in.Only) > 0)
	s.Member.Replace = s.ControlPlane.Replace
	s.Member.KeepData = true
	if in.Saved == nil { // only an upgrade replaces the etcd that a node runs
		cl.Running.Etcd = cmp.Or(cl.Running.Etcd, s.Member.OwnTag(ctx))
	}
	if m.Files == nil {
		s.Node.RestartKubelet = s.Kubelet.RestartForRegistration // the Node may have been deleted
	}
	if !in.UploadCerts && len(in.Only) == 0 {
		s.Publish.Key = "" // it would open nothing, so it must not be in the join command
	}
	keys := pki.KeyFiles
	if in.Saved != nil {
		keys = pki.OwnKeyFiles
	}
	s.PKI, s.Kubeconfig = m.CertificateTasks(ctx, c, keys, kubeconfig.Files)
	s.Kubeconfig.Dir = cmp.Or(in.KubeconfigDir, s.Kubeconfig.Dir)
	tasksOfNodes(m, s, c)
	shareTasks(m, s, in)
	if len(in.Only) > 0 {
		// A phase alone may lack the endpoint; the cluster's configuration has it.
		s.join.Published = func(ctx context.Context) (config.HostPort, error) { return publishedEndpoint(ctx, m) }
	}
	s.claim = claim.Init{Files: m.Host, Cluster: cl, Ignore: c.Node.IgnorePreflight, Before: m.Record, Same: s.manifest}
	allowEarlierEtcd := chooseNewEtcd(ctx, m, in)
	s.Preflight = preflightTask(m, c, s)
	allowEarlierEtcd(&s.Preflight)
	s.addCreationChecks(m, in)
	external := &external.Task{AllowData: in.AllowEtcdData, Begun: s.claim.Begun, Decrypts: decrypts(m, cl)}
	s.Preflight.Extra = append(s.Preflight.Extra, m.ExternalChecks(cl, external, func(context.Context) (host.Files, error) { return m.Host, nil })...)
	s.Preflight.Extra = append(s.Preflight.Extra, faults.Check{Name: "VirtualAddress", Run: func(ctx context.Context) error {
		return errors.Join(s.Balancing.Problems(ctx), checkGroup(ctx, m, in))
	}})
	s.Preflight.Extra = append(s.Preflight.Extra, m.StartupChecks(&s.NodeTasks, c, &s.Member, false)...)
	s.Preflight.Extra = append(s.Preflight.Extra, m.ProbesCheck(&s.NodeTasks, c, nil))
	s.Journal.Files = m.Host
	s.Datastore = datastoreTask(ctx, m, c, false)
	s.Datastore.IsNew = in.Saved == nil && !in.AllowEtcdData
	if in.AllowEtcdData {
		s.Datastore.Resume = decrypts(m, cl)
	}
	s.Preflight.Extra = append(s.Preflight.Extra, s.Datastore.Checks()...)
	s.Balancing = m.Balancing(c, func() kube.API { return m.API })
	s.Renewal = m.NewRenewalTimer(ctx, cl, defaults.New, len(in.Only) > 0)
	s.Snapshots = m.PlaneSnapshotTimer(ctx, c, &s.NodeTasks, len(in.Only) > 0)
	s.Identity = m.IdentityTask(c)
	s.addPodNetwork(ctx, m, in)
	return s
}

func publishedEndpoint(ctx context.Context, m *app.Machine) (config.HostPort, error) {
	cluster, err := publish.FetchCluster(ctx, m.API)
	if err != nil {
		return config.HostPort{}, err
	}
	return cluster.ControlPlaneEndpoint, nil
}

func tasksOfNodes(m *app.Machine, s *Initial, c *config.Init) {
	s.token = token.Task{
		API: m.API, Host: m.Host, Tokens: c.Tokens, Kubeconfig: nodefiles.Conf("admin.conf"),
		Limit: c.Timeouts.KubernetesAPI, Now: m.Now, Approver: c.Cluster.NodeIdentity == config.IdentityStrict,
	}
	s.join = joincommand.Task{
		Program: m.Program, Files: m.Host, CertDir: c.Cluster.CertificatesDir, Endpoint: c.Endpoint(),
		FixedEndpoint: !c.Cluster.ControlPlaneEndpoint.IsZero(),
		Token: func(ctx context.Context) (config.Secret, error) {
			return token.Usable(ctx, s.token.API, s.token.Tokens, m.Now())
		},
	}
}

// identify loads the identity of this machine. If inName is set, the node's name ends with it.
func identify(ctx context.Context, m *app.Machine, n *config.Node, inName bool) (err error) {
	if m.Identity, err = identity.Load(ctx, m.Host); err == nil && inName {
		n.ID = m.Identity.ID()
	}
	return err
}

// preflightTask returns the task of the checks. What other families would refuse
// later is a check too, so that everything is found before anything is
// written.
func preflightTask(m *app.Machine, c *config.Init, s *Initial) preflight.Task {
	t := m.PreflightOf(c, true)
	t.Extra = []faults.Check{
		{Name: "Certificates", Run: func(ctx context.Context) error {
			return errors.Join(pki.Problems(ctx, &s.PKI)...)
		}},
		{Name: "Kubeconfigs", Run: func(ctx context.Context) error {
			return errors.Join(kubeconfig.Problems(ctx, &s.Kubeconfig)...)
		}},
		preflight.FileModes(m.Host, slices.Concat(pki.KeyFiles(&s.PKI), kubeconfig.Files(&s.Kubeconfig))),
		m.UsersCheck(&c.Cluster),
		{Name: "LoadBalancer", Run: func(ctx context.Context) error {
			return endpointOf(m, c).Preflight(ctx, s.Preflight.AlreadyInitialised)
		}},
	}
	// A phase alone treats the machine as new, unless the files on it are the
	// ones that the phase would write.
	t.AlreadyInitialised = func(ctx context.Context) (bool, error) { return s.claim.OnlyOurs(ctx), nil }
	if x := c.Cluster.ForeignEtcd(); x != nil {
		t.ClientFiles = slices.DeleteFunc([]string{x.CAFile, x.CertFile, x.KeyFile}, func(f string) bool { return f == "" })
	}
	m.Checks(&t)
	return t
}

// manifest says whether the manifest on disk is the one that this run would
// write. The startup limit is ignored: a run that timed out is repeated with a
// longer one.
func (s *Initial) manifest(ctx context.Context, name string) (bool, error) {
	limit, err := s.StartupLimit(ctx, name)
	if err != nil {
		return false, err
	}
	if name == member.Name {
		t := s.Member
		t.Timeouts.ControlPlane = limit
		return member.OnDisk(ctx, &t)
	}
	t := s.ControlPlane
	t.Timeouts.ControlPlane = limit
	return controlplane.OnDisk(ctx, &t, name)
}

// patch gives the patches to the tasks that write patchable files.
func (s *Initial) patch(set *patch.Set) {
	if set == nil {
		return
	}
	s.Member.Patches, s.ControlPlane.Patches, s.Kubelet.Patches = set, set, set
	s.Addons.Patch = func(_ context.Context, target string, manifest []byte) ([]byte, error) {
		return set.Apply(target, manifest)
	}
}

// endpointOf is what the control-plane endpoint is judged from.
func endpointOf(m *app.Machine, c *config.Init) *lbcheck.Node {
	return &lbcheck.Node{Files: m.Host, Config: c, Addresses: m.Addresses, Dial: m.DialTCP, Resolve: m.Resolve, Now: m.Now}
}

// endpointCheck is for a run that makes a control plane; the caller stops it.
// A dry run makes nothing that could be seen, and phase load-balancer checks
// a virtual address by itself.
func endpointCheck(ctx context.Context, m *app.Machine, c *config.Init) lbcheck.Check {
	if m.Files != nil || c.Cluster.LoadBalancer != nil {
		return lbcheck.Check{}
	}
	return endpointOf(m, c).NewCheck(ctx)
}

// connect opens the ports to the runtime and to the API, which need to know
// the complete configuration. Init talks to its own API server: the load
// balancer need not forward to it yet.
func connect(ctx context.Context, m *app.Machine, in InitInput) error {
	c := in.Config
	server := c.Local.URL()
	if in.Kubeconfig != "" {
		server = ""
	}
	files := app.Kubeconfigs(in.Kubeconfig, app.InitKubeconfigs)
	m.API = m.DialAPI(m.Host, server, files)
	m.OpenRuntime(c.Node.CRISocket)
	if m.Files == nil {
		return nil
	}
	m.Objects = kube.NewOverlay(m.API)
	// With an external CA, or after an interrupt, there are kubeconfigs before
	// there is an API server.
	here := in.Kubeconfig != "" || nodefiles.Any(ctx, m.Host, staticpod.Path(config.ManifestsDir, controlplane.APIServer))
	if !here || !nodefiles.Any(ctx, m.Host, files...) {
		cluster, err := imagined(c)
		if err != nil {
			return err
		}
		m.Objects = kube.NewOverlay(cluster)
		m.Healthy = func(context.Context, string) error { return nil }
	}
	m.API = m.Objects
	return nil
}

// imagined is the cluster as a dry run of a new node sees it once the
// control plane runs: empty, with the node that the kubelet registers.
func imagined(c *config.Init) (*kube.Overlay, error) {
	m := kube.NewMemory()
	err := m.Set(&corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: c.Node.Name}})
	return m, err
}

// measureDisk measures the disk of this node's etcd beside a run, for a second at most. The
// returned function waits for the result, and warns of a slow disk.
func measureDisk(ctx context.Context, m *app.Machine, c *config.Init, only []string) (report func(notify func(workflow.Event))) {
	if c.Cluster.Etcd.Local == nil || m.Files != nil || len(only) > 0 {
		return func(func(workflow.Event)) {}
	}
	found := make(chan error, 1)
	go func() { found <- disk.Check(ctx, m.Host, c.Cluster.Etcd.Local.DataDir, m.Sync) }()
	return func(notify func(workflow.Event)) {
		if err := <-found; err != nil {
			notify(workflow.Event{Phase: "etcd", Kind: workflow.Warning, At: m.Now(), Reason: err.Error()})
		}
	}
}
