package bootstrap

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/machine/crashlog"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons"
	"github.com/hactl/hactl/phases/bootstrap/claim"
	"github.com/hactl/hactl/phases/bootstrap/discovery"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/certs/kubeconfig"
	"github.com/hactl/hactl/phases/certs/pki"
	"github.com/hactl/hactl/phases/controlplane/encryption"
	"github.com/hactl/hactl/phases/etcd/member"
	"github.com/hactl/hactl/phases/node/identity"
	"github.com/hactl/hactl/phases/node/kubelet"
	"github.com/hactl/hactl/templates/patch"
	"github.com/hactl/hactl/templates/staticpod"
)

// tasks makes the tasks. They share the configuration and the ports.
func (j *joiner) tasks(ctx context.Context, notify func(workflow.Event)) (*Joining, error) {
	c := j.config
	if err := j.LoadJournal(ctx); err != nil {
		return nil, err
	}
	claimed := j.claim()
	if claimed.Alone { // phase claim is not in the run
		if err := claimed.Judge(ctx); err != nil {
			return nil, err
		}
	}
	if err := j.refuseDuringRotation(ctx); err != nil {
		return nil, err
	}
	var set *patch.Set
	if workflow.Needed(JoinPhases(), j.in.Only, patches[Joining]) {
		var err error
		if set, err = j.Patches(ctx, c.PatchesDir, notify); err != nil {
			return nil, err
		}
	}
	j.OpenRuntime(c.Node.CRISocket)
	s := &Joining{found: j.found, claim: claimed}
	s.Kubelet = kubelet.Task{
		Host: j.Host, Cluster: &c.Cluster, Node: &c.Node, Dir: config.KubeletDir, ConfDir: config.KubernetesDir, Patches: set,
		Join: j.kubeletJoin(), Healthy: j.Healthy, HealthLimit: c.Timeouts.Kubelet,
	}
	s.Renewal = j.NewRenewalTimer(ctx, &c.Cluster, j.origin, len(j.in.Only) > 0)
	s.local = *j.LocalBalancer()
	s.local.Node = c.Node.Name
	if j.fromFiles {
		s.noToken = discovery.NeedToken(ctx, j.Host)
	}
	if !j.worker() {
		j.controlPlane(ctx, s, set)
		s.Snapshots = j.PlaneSnapshotTimer(ctx, c, &s.NodeTasks, len(j.in.Only) > 0)
	} else if j.Files != nil {
		j.Objects = kube.NewOverlay(imaginedNode{j.boot, c.Node.Name})
	}
	s.Identity = j.IdentityTask(c)
	s.Identity.Token, s.Identity.Limit = j.boot, c.Timeouts.TLSBootstrap
	s.Preflight = j.preflightTask(s)
	if claimed.Alone {
		return s, s.chooseKubeletBootstrap(ctx)
	}
	s.Journal = claim.Journal{Files: j.Host, Record: j.recordOfJoin()}
	s.Journal.Record.KubeletFlags = s.Kubelet.FlagsFile()
	if !j.worker() {
		s.Endpoint = endpointCheck(ctx, j.Machine, j.config)
	}
	return s, nil
}

// claim makes the task of phase claim.
func (j *joiner) claim() claim.Join {
	t := claim.Join{Files: j.Host, CA: j.found.CA, Endpoint: j.found.Endpoint, Before: j.Record, Alone: len(j.in.Only) > 0}
	if j.worker() {
		t.CACertPath = j.in.Config.CACertPath
	}
	return t
}

func (j *joiner) worker() bool { return j.in.Config.ControlPlane == nil }

func (j *joiner) kubeletJoin() *kubelet.Join {
	k := &kubelet.Join{
		CA: j.found.CA, CACertPath: j.in.Config.CACertPath, Worker: j.worker(),
		API: j.boot, Limit: j.config.Timeouts.TLSBootstrap, Now: j.Now, Imagined: j.Files != nil,
	}
	if !k.Worker {
		k.Server = j.config.Local.URL()
	}
	return k
}

// controlPlane makes the tasks that only a control plane has. The load
// balancer need not forward to this node: what concerns the whole cluster
// goes to the API server that was found, what concerns this node to its own.
func (j *joiner) controlPlane(ctx context.Context, s *Joining, set *patch.Set) {
	c := j.config
	cl := &c.Cluster
	admin := []string{nodefiles.Conf("admin.conf")}
	others, own := j.DialAPI(j.Host, j.found.Endpoint, admin), j.DialAPI(j.Host, c.Local.URL(), admin)
	if j.Files != nil {
		j.Objects = kube.NewOverlay(imaginedNode{others, c.Node.Name})
		others, own = j.Objects, j.Objects
	}
	s.download = publish.Task{API: j.boot, Host: j.Host, Cluster: cl, Key: c.CertificateKey, CA: j.found.CA, Allow: j.in.AllowDirs, Limit: c.Timeouts.KubernetesAPI, Now: j.Now}
	s.member = member.JoinTask{
		Task: j.PlaneTasks(&s.NodeTasks, c, j.PodEnviron(j.in.Environ), own, len(j.in.Only) > 0),
		API:  others, Disk: j.Host, Now: j.Now,
		Etcd: j.EtcdWith(cl.CertificatesDir, j.OwnMember(c.Node.Name, c.Local.Address.String(), staticpod.Path(config.ManifestsDir, member.Name))),
	}
	s.member.Patches, s.ControlPlane.Patches = set, set
	if j.Files == nil {
		here := staticpods.Node{Host: j.Host, Runtime: j.Runtime, Name: c.Node.Name}
		watch := crashlog.NewWatch(j.Runtime, member.Name)
		s.member.Crashed, s.member.Forget = watch.Crashed, here.Forget
		s.member.Restart = func(ctx context.Context) error { return here.Restart(ctx, member.Name, watch) }
		s.member.Serves = here.EtcdServes
		s.Node.RestartKubelet = s.Kubelet.RestartForRegistration
	}
	s.Datastore = datastoreTask(ctx, j.Machine, c, true)
	s.Datastore.Current = func(ctx context.Context) error { return publish.CheckMoving(ctx, j.boot, c.Timeouts.KubernetesAPI) }
	s.Encryption = encryption.Setup{Files: j.Host, API: others, Cluster: cl}
	s.spread = addons.Spread{API: others, NodeName: c.Node.Name, Limit: spreadLimit}
	s.Balancing = j.Balancing(c, func() kube.API { return others })
	s.PKI, s.Kubeconfig = j.CertificateTasks(ctx, c, pki.OwnKeyFiles, kubeconfig.JoinFiles)
}

// holdComponents makes a whole join write the manifests where they wait for phase etcd-join, because the components
// cannot work without the member. Manifests that the kubelet has already stay with it.
func (j *joiner) holdComponents(ctx context.Context, s *Joining, o workflow.Options) {
	hasMember := !j.worker() && j.config.Cluster.Etcd.External == nil && s.Datastore.Datastore == nil
	addsMember := hasMember && len(o.Only) == 0 && !slices.Contains(o.Skip, member.JoinPhase().Name)
	if addsMember && j.Files == nil && !nodefiles.Any(ctx, j.Host, nodefiles.Manifests()[1:]...) {
		s.ControlPlane.Dir = state.WaitingDir
		s.ControlPlane.Replace = nil // no pod has to end
	}
}

// spreadLimit is how long a node with a pod network takes to become Ready,
// with a margin.
const spreadLimit = 20 * time.Second

// imaginedNode is a cluster in which the kubelet of a dry run has registered
// its node.
type imaginedNode struct {
	kube.API
	name string
}

func (i imaginedNode) Get(ctx context.Context, obj kube.Object) error {
	err := i.API.Get(ctx, obj)
	n, isNode := obj.(*corev1.Node)
	if isNode && n.Name == i.name && apierrors.IsNotFound(err) {
		*n = corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: i.name, UID: "imagined", ResourceVersion: "1"}}
		return nil
	}
	return err
}

// recordOfJoin is what a whole run notes of itself.
func (j *joiner) recordOfJoin() nodefiles.Record {
	r := nodefiles.Record{Use: nodefiles.UseJoin, Node: j.config.Node.Name, Patches: j.PatchFiles}
	if l := j.config.Cluster.Etcd.Local; l != nil && !j.worker() {
		r.EtcdDataDir = l.DataDir
	}
	return r
}

// request returns the task of the phase that requests the kubelet's certificate.
func (s *Joining) request() *identity.Task {
	s.Identity.Bootstrap, s.Identity.Server = s.Kubelet.Join.Bootstrap, s.Kubelet.Join.Server
	return &s.Identity
}
