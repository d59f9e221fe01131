// Package status has the use case hactl status.
//
// Findings are made in four places:
//
//	phases/health/judge.go  symptoms in the report's tables: nodes, etcd, API servers, certificates
//	checks.go               all else that one node can see
//	phases/repair           damage: causes with a remedy, which come before the symptoms that they explain
//	app/cluster             what takes several hosts to see, such as a split of etcd
package status

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hactl/hactl/app"
	appetcd "github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/bootstrap/token"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/lb/localbalancer"
	"github.com/hactl/hactl/phases/upgrade/rollout"
)

// Input is what Status needs from its caller.
type Input struct {
	// Kubeconfig is an administrator's file; "" means this node's, through
	// this node's API server or through the control-plane endpoint, whichever
	// answers.
	Kubeconfig string
	// ManualChanges also compares this node with its configuration, if there is time left.
	ManualChanges bool
	// Diagnose also looks for damage on this node and among the cluster's objects.
	Diagnose bool
	// OnlyObjects leaves this node out of Diagnose.
	OnlyObjects bool
	// Timeout is how long the checks may take; zero means health.DefaultTimeout.
	Timeout time.Duration
}

// Status reports the health of the cluster, seen from this node. It changes
// nothing and returns within the timeout. What cannot be read is reported in
// the result; the error is of a node without a cluster.
func Status(ctx context.Context, a *app.App, in Input) (*health.Status, error) {
	ctx = kube.ReadOnce(ctx) // the health, the damage and the manual changes concern the same objects
	x := &session{app: a, in: in, began: time.Now(), limit: health.TimeoutsOf(in.Timeout).Source}
	x.m = app.NewMachine(a.Ports, false)
	defer x.m.Close()
	x.ownServer = staticpods.ServerURL(ctx, x.m.Host)
	task, err := x.task(ctx)
	if err != nil {
		return nil, err
	}
	checks := x.checks()
	task.Workloads = checks.readNodes
	task.Joins = checks.readObjects

	limited, cancel := x.limited(ctx)
	defer cancel()
	reading := checks.start(limited)
	r := x.gather(ctx, task)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	s := health.NewStatus(r)
	checks.report(ctx, s, reading)
	return s, nil
}

// session is what the checks of one status share.
type session struct {
	app   *app.App
	m     *app.Machine
	in    Input
	began time.Time
	// limit is how long one source may take.
	limit time.Duration
	// ownServer is the URL of this node's API server, if it has one.
	ownServer string
	// late says that the time ran out before a check had read the API.
	late atomic.Bool
}

// onNode reports whether this machine belongs to the cluster that is looked at.
func (x *session) onNode() bool { return x.ownServer != "" || x.in.Kubeconfig == "" }

func (x *session) diagnosesMachine() bool { return x.in.Diagnose && !x.in.OnlyObjects }

func (x *session) timeout() time.Duration { return cmp.Or(x.in.Timeout, health.DefaultTimeout) }

// limited returns a context that ends early enough for the last checks.
func (x *session) limited(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithDeadline(ctx, x.began.Add(x.timeout()*5/6))
}

// task returns the input of health.Gather, or the error of a node without a cluster.
func (x *session) task(ctx context.Context) (*health.Task, error) {
	m := x.m
	files := app.Kubeconfigs(x.in.Kubeconfig, app.AdminKubeconfigs)
	if x.ownServer == "" && !nodefiles.Any(ctx, m.Host, files...) {
		none := &kube.KubeconfigError{Paths: files}
		fixes := none.Fix()
		if localbalancer.Installed(ctx, m.Host) {
			fixes = append(fixes, "to see which API servers this worker can reach: hactl lb agent status")
		}
		return nil, faults.CodeUsage.Fault(none.Error(), nil, fixes...)
	}
	names, err := m.Names(ctx)
	if err != nil {
		return nil, err
	}
	t := &health.Task{
		Files: m.Host, APIs: []kube.API{m.DialAPI(m.Host, "", files)},
		Kubeconfig: existing(ctx, m, files), Node: names[0], Now: m.Now, Timeout: x.in.Timeout,
		Dial: func(ctx context.Context, a health.EtcdAccess) (etcd.Cluster, func() error, error) {
			return dialEtcd(ctx, m, a, x.limit)
		},
		Sync:       m.MemberSync,
		Ask:        m.AskServer,
		Resolve:    m.Resolve,
		Holders:    m.Holders(names[0]).Find,
		ParseToken: token.Parse, Cluster: publish.FetchCluster,
		Rollout:   func(ctx context.Context, api kube.API) *health.Rollout { return rolloutState(ctx, api, x.limit) },
		Snapshots: func(ctx context.Context, api kube.API) *health.Snapshots { return appetcd.SnapshotState(ctx, m, api) },
	}
	if x.in.Kubeconfig == "" && x.ownServer != "" {
		t.APIs = slices.Insert(t.APIs, 0, m.DialAPI(m.Host, x.ownServer, files))
	}
	return t, nil
}

// gather returns the report of the cluster, with this node's timers.
func (x *session) gather(ctx context.Context, t *health.Task) *health.Report {
	r := health.Gather(ctx, t)
	r.Incomplete = r.Incomplete || x.late.Load()
	if renewal, err := x.m.RenewalState(ctx); err == nil && (renewal.Enabled || renewal.Last != nil) {
		r.Renewal = renewal
	}
	r.Services = x.wantedServices(ctx)
	return r
}

// dialEtcd returns a cluster whose members get limit to report their health.
func dialEtcd(ctx context.Context, m *app.Machine, a health.EtcdAccess, limit time.Duration) (cluster etcd.Cluster, hangUp func() error, err error) {
	if a.External != nil {
		cluster, hangUp, err = m.DialExternalEtcd(ctx, m.Host, a.External)
	} else {
		cluster, hangUp, err = m.DialEtcd(ctx, m.Host, a.CertDir, a.Endpoints)
	}
	if client, ok := cluster.(*etcd.Client); ok {
		client.SetHealthLimit(limit)
	}
	return cluster, hangUp, err
}

// existing is the first of the files that exists, or else the first.
func existing(ctx context.Context, m *app.Machine, files []string) string {
	for _, f := range files {
		if _, err := m.Host.Stat(ctx, f); err == nil {
			return f
		}
	}
	return files[0]
}

// rolloutState returns what status shows of the latest change, nil if all nodes have it.
func rolloutState(ctx context.Context, api kube.API, limit time.Duration) *health.Rollout {
	latest, err := rollout.Read(ctx, api, limit)
	if err != nil || latest.ID == "" {
		return nil
	}
	nodes := &kube.NodeMetaList{}
	if err := api.List(ctx, nodes, "", ""); err != nil {
		return nil
	}
	r := &health.Rollout{All: len(nodes.Items), Remaining: latest.Remaining(nodes.Items), Server: latest.Server}
	r.Done = r.All - len(r.Remaining)
	if len(r.Remaining) == 0 {
		return nil
	}
	return r
}
