// Package node has the use cases of hactl node and hactl services.
package node

import (
	"cmp"
	"context"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/controlplane/survival"
	"github.com/hactl/hactl/internal/etcd/membership"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/node/removal"
)

// RemoveInput is what Remove needs from its caller.
type RemoveInput struct {
	// Kubeconfig is an administrator's file; "" means this node's.
	Kubeconfig string
	// Name is the node's, or the peer address of an etcd member that has
	// never started.
	Name string
	// Force removes a node that is alive.
	Force  bool
	DryRun bool
	// PoweredOff says that no pod runs on the machine any more.
	PoweredOff bool
}

// RemovePhases is node remove, from top to bottom.
func RemovePhases() []workflow.Phase[removal.Task] { return removal.Phases() }

// Remove takes another node out of the cluster. Title gets the title of
// the run, notify its events.
func Remove(ctx context.Context, a *app.App, in RemoveInput, title func(string), notify func(workflow.Event)) (*removal.Report, error) {
	m := app.NewMachine(a.Ports, in.DryRun)
	defer m.Close()
	here, err := here(ctx, m)
	if err != nil {
		return nil, err
	}
	if in.Kubeconfig == "" {
		if err := quorumHere(ctx, m); err != nil {
			return nil, err
		}
	}
	access := app.Access{Kubeconfigs: app.Kubeconfigs(in.Kubeconfig, app.AdminKubeconfigs), DryRun: in.DryRun}
	if err := m.AwaitAPI(ctx, access, notify); err != nil {
		return nil, err
	}
	t := &removal.Task{
		API: m.API, Name: in.Name, Here: here, Force: in.Force, PoweredOff: in.PoweredOff && !in.DryRun,
		EtcdLimit: app.RemovalEtcdLimit, APILimit: app.RemovalAPILimit,
	}
	t.Outage = func(ctx context.Context) survival.Verdict { return without(ctx, m, in.Name) }
	if err := removalEtcd(ctx, m, t); err != nil {
		return nil, access.Explain(err)
	}
	title("removal of node " + in.Name)
	if err := workflow.Run(ctx, removal.Phases(), t, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, access.ExplainPhase(err)
	}
	return t.Report(m.Report()), nil
}

// without asks whether the API works without another node's API server and load balancer.
func without(ctx context.Context, m *app.Machine, name string) survival.Verdict {
	r, err := m.Restarter(ctx, config.DefaultCertsDir, false)
	if err != nil {
		return survival.Verdict{Answer: survival.Unknown, Need: survival.Endpoint, Why: "this machine cannot see who serves the endpoint"}
	}
	node := r.Dependencies(ctx)
	return node.Judge(ctx, node.FindServers(ctx), survival.Loss{Host: name, Parts: survival.APIServer | survival.Balancer})
}

// quorumHere reports a lost quorum by name: the API server would only not
// answer. It returns nil if this node has no member to ask.
func quorumHere(ctx context.Context, m *app.Machine) error {
	a := health.LocalEtcd(ctx, m.Host)
	if a.External != nil || len(a.Endpoints) == 0 {
		return nil
	}
	cluster, done, err := m.DialEtcd(ctx, m.Host, a.CertDir, a.Endpoints)
	if err != nil {
		return nil // another member may do
	}
	defer func() { _ = done() }()
	report, err := etcd.AwaitHealth(ctx, cluster)
	if err != nil {
		return nil
	}
	return membership.CheckQuorum(report)
}

// here are the names and addresses of this node.
func here(ctx context.Context, m *app.Machine) ([]string, error) {
	here, err := m.Names(ctx)
	if err != nil {
		return nil, err
	}
	if address, err := m.Address(); err == nil {
		here = append(here, address.Unmap().String())
	}
	return here, nil
}

// removalEtcd opens the cluster's etcd, unless that is external.
func removalEtcd(ctx context.Context, m *app.Machine, t *removal.Task) error {
	c, err := publish.FetchCluster(ctx, m.API)
	if err != nil {
		return err
	}
	if c.Etcd.External != nil {
		return nil
	}
	endpoints, err := roster.Members(ctx, m.API, t.Name)
	if err != nil {
		return err
	}
	if len(endpoints) == 0 {
		endpoints = []string{"https://127.0.0.1:2379"}
	}
	cluster, hangUp, err := m.EtcdWith(cmp.Or(c.CertificatesDir, config.DefaultCertsDir), etcd.OverlayConfig{})(ctx, endpoints)
	if err != nil {
		return faults.CodeFailed.Fault("this node cannot reach etcd", err, "run this on a control-plane node that works")
	}
	m.Closers = append(m.Closers, func() { _ = hangUp() })
	t.Etcd, t.Data = cluster, health.LocalEtcd(ctx, m.Host).Data
	return nil
}
