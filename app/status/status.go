// Package status has the use case hactl status.
package status

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hactl/hactl/app"
	appetcd "github.com/hactl/hactl/app/etcd"
	"github.com/hactl/hactl/app/internal/usercopy"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/phases"
	"github.com/hactl/hactl/phases/check"
	"github.com/hactl/hactl/phases/health"
	"github.com/hactl/hactl/phases/identity"
	"github.com/hactl/hactl/phases/localbalancer"
	"github.com/hactl/hactl/phases/port/kube"
	"github.com/hactl/hactl/phases/publish"
	"github.com/hactl/hactl/phases/rollout"
	"github.com/hactl/hactl/phases/shared/nodefiles"
	"github.com/hactl/hactl/phases/shared/staticpods"
	"github.com/hactl/hactl/phases/token"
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
	began := time.Now()
	ctx = kube.ReadOnce(ctx) // the health, the damage and the manual changes concern the same objects
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	files := app.Kubeconfigs(in.Kubeconfig, app.AdminKubeconfigs)
	local := staticpods.ServerURL(ctx, m.Host)
	if local == "" && !nodefiles.Any(ctx, m.Host, files...) {
		none := &kube.KubeconfigError{Paths: files}
		fixes := none.Fix()
		if localbalancer.Installed(ctx, m.Host) {
			fixes = append(fixes, "to see which API servers this worker can reach: hactl lb agent status")
		}
		return nil, phases.CodeUsage.Fault(none.Error(), nil, fixes...)
	}
	names, err := m.Names(ctx)
	if err != nil {
		return nil, err
	}
	var advice, awaited []string
	var workloads workloadState
	var keys keyState
	var loss hostLoss
	var outdated []nodeinfo.OutdatedPods
	// Manual changes are looked for last, with the time that is left.
	limited, cancel := context.WithTimeout(ctx, cmp.Or(in.Timeout, health.DefaultTimeout)*5/6)
	defer cancel()
	limit := health.TimeoutsOf(in.Timeout).Source
	t := &health.Task{
		Files: m.Host, APIs: []kube.API{m.DialAPI(m.Host, "", files)},
		Kubeconfig: existing(ctx, m, files), Node: names[0], Now: m.Now, Timeout: in.Timeout,
		Dial: func(ctx context.Context, a health.EtcdAccess) (etcd.Cluster, func() error, error) {
			return dialEtcd(ctx, m, a, limit)
		},
		Sync:       m.MemberSync,
		Ask:        m.AskServer,
		Holders:    m.Holders(names[0]).Find,
		ParseToken: token.Parse, Cluster: publish.FetchCluster,
		Rollout:   func(ctx context.Context, api kube.API) *health.Rollout { return rolloutState(ctx, api, limit) },
		Snapshots: func(ctx context.Context, api kube.API) *health.Snapshots { return appetcd.SnapshotState(ctx, m, api) },
		Workloads: func(ctx context.Context, api kube.API, nodes []health.Node) []phases.Finding {
			var reading sync.WaitGroup
			reading.Go(func() { loss.readDNS(ctx, api, limit) })
			reading.Go(func() { outdated = outdatedPods(ctx, api, nodes) })
			if in.Diagnose { // a run asks again and again while it waits, and the list of pods is long
				reading.Go(func() { loss.readPods(ctx, api) })
				reading.Go(func() { loss.findSilent(ctx, m.DialTCP, nodes, limit) })
			}
			workloads = readWorkloads(ctx, api, nodes, m.Now(), limit)
			reading.Wait()
			return workloads.findings
		},
		Joins: func(ctx context.Context, api kube.API) []phases.Finding {
			keys = readKeyState(ctx, api, limit)
			advice, awaited = append(removedProxy(ctx, api), check.IgnoredPolicies(ctx, api)...), awaitedNodes(ctx, api)
			// A new node needs the configuration and its pods.
			return slices.Concat(joinProblems(ctx, m, api), brokenConfig(ctx, api), deadWebhooks(ctx, api))
		},
	}
	if in.Kubeconfig == "" && local != "" {
		t.APIs = slices.Insert(t.APIs, 0, m.DialAPI(m.Host, local, files))
	}
	damage := func() ([]nodeinfo.Damage, bool) { return nil, false }
	if in.Diagnose && in.Kubeconfig == "" {
		damage = startDiagnosis(limited, a, in.OnlyObjects)
	}
	addGroupConflict := startGroupCheck(limited, m)
	r := health.Gather(ctx, t)
	r.Incomplete = r.Incomplete || workloads.late
	if renewal, err := m.RenewalState(ctx); err == nil && (renewal.Enabled || renewal.Last != nil) {
		r.Renewal = renewal
	}
	r.Services, _ = m.Services(ctx) // a user who cannot read the units still sees the cluster
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	s := health.NewStatus(r)
	s.Findings = slices.Insert(s.Findings, 0, proxyFindings(r, http.ProxyFromEnvironment)...)
	if f, found := addressProblem(ctx, m, s, local); found { // first, because it causes the other findings
		s.Healthy, s.Findings = false, slices.Insert(s.Findings, 0, f)
	}
	s.Advice, s.Awaited = append(s.Advice, advice...), awaited
	s.Advise(workloads.shortages...)
	keys.addTo(s)
	if in.Diagnose {
		s.Advise(loopbackAdvice(limited, m.DialTCP, r)...)
	}
	addUnfinished(ctx, m, s)
	if local != "" || in.Kubeconfig == "" {
		addTraps(ctx, m.Host, s)
		addGroupConflict(s)
		s.Advice = append(s.Advice, ignoredRegistries(ctx, m, in)...)
		s.Advise(usercopy.Stale(ctx, m.Host, m.Now())...)
	}
	if local != "" && in.ManualChanges && s.Rotation == nil && r.Nodes.Error == "" {
		addManualChanges(limited, a, in, s)
	}
	found, late := damage()
	if late {
		r.Incomplete = true
		s.Advice = append(s.Advice, "the search for damage has not ended in time; give it more: --timeout 15s")
	}
	addOutdatedPods(s, outdated)
	loss.addTo(s)
	s.Explain(found, "hactl node repair")
	addChanges(ctx, a, in, began, s)
	return s, nil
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

// joinProblems returns what status shows if kubelets cannot get their certificates.
func joinProblems(ctx context.Context, m *app.Machine, api kube.API) []phases.Finding {
	if c, _ := app.HardenedCluster(ctx, api); c != nil {
		return append(identity.Unattended(ctx, api, m.Now()), identity.WaitingKubelets(ctx, api, c, m.Now())...)
	}
	if strict, err := app.StrictIdentity(ctx, api); err != nil || !strict {
		return nil
	}
	return identity.Unattended(ctx, api, m.Now())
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
