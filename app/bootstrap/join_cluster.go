package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"net/url"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/bootstrap/sharedsecret"
	"github.com/hactl/hactl/internal/defaults"
	"github.com/hactl/hactl/internal/defaults/unasked"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/discovery"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/datastore"
)

// joiner is one join: the machine, and the cluster once discovery has found
// it.
type joiner struct {
	*app.Machine
	in JoinInput

	// shared is nil if the node joins without a shared secret.
	shared *sharedsecret.Secret

	found *discovery.Found
	// boot is the API with the rights of the bootstrap token.
	boot kube.API
	// config is what this node will run, from the cluster's configuration
	// and this node's own.
	config *config.Init
	origin defaults.Origin
	// fromFiles says that the cluster is known only from what an earlier run
	// left on this node.
	fromFiles bool
	// givenAddress says that the user has named the address of the API server.
	givenAddress bool
}

func (j *joiner) role() string {
	if j.in.Config.ControlPlane == nil {
		return "a worker"
	}
	return "a control plane"
}

// complete makes the configuration whole. It changes nothing else.
func (j *joiner) complete(ctx context.Context) error {
	c := j.in.Config
	c.Default()
	cp := c.ControlPlane
	if err := identify(ctx, j.Machine, &c.Node, j.in.WithNodeID); err != nil {
		return err
	}
	var f config.Facts
	var err error
	if cp == nil {
		f, err = j.Facts(ctx, false, c.Node.CRISocket == "")
	} else {
		j.givenAddress = cp.Local.Address.IsValid()
		f, err = j.NodeFacts(ctx, cp.Local.Address, c.Node.CRISocket == "")
	}
	if err != nil {
		return err
	}
	err = app.Resolve(c, f)
	if len(j.in.Only) > 0 && c.Discovery.Token == nil && c.Discovery.File == nil {
		return nil // a phase alone may work on a node that knows the cluster already
	}
	return err
}

// locateCluster finds the cluster, and asks it for its configuration. It is shown as
// a phase, but is not in the list: every phase of join needs it.
func (j *joiner) locateCluster(ctx context.Context, notify func(workflow.Event)) error {
	list := []workflow.Phase[joiner]{{
		Name:  "discovery",
		Title: "find the cluster and verify its identity",
		Apply: func(ctx context.Context, j *joiner) error { return j.discover(ctx, notify) },
	}}
	return workflow.Run(ctx, list, j, workflow.Options{Notify: notify, Now: j.Now})
}

func (j *joiner) discover(ctx context.Context, notify func(workflow.Event)) error {
	c := j.in.Config
	if j.needsExample(ctx) {
		if err := j.useExample(ctx); err != nil {
			return err
		}
	}
	d := &discovery.Task{Discovery: c.Discovery, Files: j.Host, Limit: c.Timeouts.Discovery, DryRun: c.DryRun, Now: j.Now}
	found, fromFiles, err := discovery.Locate(ctx, d, j.find)
	if err != nil {
		return err
	}
	j.found, j.fromFiles = found, fromFiles
	j.boot = j.Dial(found.Connect)
	if err := j.checkShared(ctx, *d); err != nil {
		return err
	}
	cluster, warnings, err := publish.FetchJoin(ctx, j.boot, c.Timeouts.KubernetesAPI)
	if err != nil {
		return err
	}
	for _, w := range warnings {
		notify(j.Warning(w))
	}
	j.config = &config.Init{
		Cluster: *cluster, Node: c.Node, PatchesDir: c.PatchesDir, DryRun: c.DryRun, Timeouts: c.Timeouts,
	}
	if err := j.checkVersion(); err != nil {
		return err
	}
	if err := j.adoptOwn(ctx); err != nil {
		return err
	}
	j.origin = unasked.Origin(ctx, j.boot)
	if j.Files != nil {
		j.Healthy = func(context.Context, string) error { return nil }
		j.Secrets = append(j.Secrets, c.Discovery.TLSBootstrapToken)
		if t := c.Discovery.Token; t != nil {
			j.Secrets = append(j.Secrets, t.Token)
		}
	}
	if server, err := url.Parse(found.Endpoint); err == nil {
		j.chooseAddress(ctx, server.Hostname())
	}
	if c.ControlPlane == nil {
		return nil
	}
	if !j.config.Cluster.Datastore.Shared() {
		return datastore.NotShared()
	}
	j.config.Local, j.config.CertificateKey = c.ControlPlane.Local, c.ControlPlane.CertificateKey
	if cluster.ControlPlaneEndpoint.IsZero() {
		return faults.CodePreflight.Fault("the cluster has no control-plane endpoint, so it cannot have a second control plane", errors.New("its nodes would all depend on the first one's address"),
			"set controlPlaneEndpoint in ConfigMap kube-system/kubeadm-config to an address that leads to all control planes, and create the certificates and kubeconfigs again")
	}
	return nil
}

// adoptOwn reads the settings of hactl's own document from the cluster. It keeps those that
// are this node's own.
func (j *joiner) adoptOwn(ctx context.Context) error {
	c, cluster := j.in.Config, &j.config.Cluster
	if err := publish.FetchOwn(ctx, j.boot, c.Timeouts.KubernetesAPI, cluster); err != nil {
		return err
	}
	cluster.RenewCertificates = cmp.Or(c.RenewCertificates, cluster.RenewCertificates)
	cluster.APIBalancer = cmp.Or(c.APIBalancer, cluster.APIBalancer)
	if c.ControlPlane == nil {
		cluster.LoadBalancer = nil
	}
	if own := c.LoadBalancer; own != nil && own.Interface != "" && cluster.LoadBalancer != nil {
		cluster.LoadBalancer.Interface = own.Interface
	}
	return nil
}
