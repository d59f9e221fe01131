// Package datastore has the use cases hactl datastore load and migrate. hactl
// datastore dump is etcd.SnapshotSave.
package datastore

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/app/bootstrap"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/certs/sealed"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/datadir"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/bootstrap/claim"
	"github.com/hactl/hactl/phases/bootstrap/publish"
	"github.com/hactl/hactl/phases/certs/pki"
	"github.com/hactl/hactl/phases/datastore/migration"
	"github.com/hactl/hactl/phases/etcd/member"
	"github.com/hactl/hactl/phases/etcd/snapshot"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
)

// LoadInput is what Load needs from its caller.
type LoadInput struct {
	// File is the snapshot. Passphrase and Identities open it, see certs.ImportInput.
	File       string
	Passphrase func() (config.Secret, error)
	Identities []config.Secret
	// Encrypted refuses a snapshot that is not encrypted.
	Encrypted bool
	// To is the datastore. What is not set is that of this node's API server.
	To config.ExternalEtcd
}

// Load writes the keys of a snapshot into an empty datastore.
func Load(ctx context.Context, a *app.App, in LoadInput, notify func(workflow.Event)) (*LoadResult, error) {
	m, err := a.Begin(ctx, false, "hactl datastore load")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	content, err := snapshot.Open(ctx, m.Host, in.File, sealed.Key{Passphrase: in.Passphrase, Identities: in.Identities, Encrypted: in.Encrypted})
	if err != nil {
		return nil, err
	}
	defer content.Close()
	to, own := in.To, app.DatastoreOf(ctx, m.Host)
	if own == nil {
		own = &config.ExternalEtcd{}
	}
	if len(to.Endpoints) == 0 {
		to.Endpoints = own.Endpoints
	}
	to.CAFile, to.CertFile, to.KeyFile = cmp.Or(to.CAFile, own.CAFile), cmp.Or(to.CertFile, own.CertFile), cmp.Or(to.KeyFile, own.KeyFile)
	if len(to.Endpoints) == 0 {
		return nil, faults.CodeUsage.Fault("this machine has no API server that names a datastore", nil, "name the datastore: --etcd-endpoints URL")
	}
	store, hangUp, err := m.DialDatastore(ctx, m.Host, app.Credentials(&to), to.Endpoints)
	if err != nil {
		return nil, err
	}
	defer func() { _ = hangUp() }()
	t := &migration.Load{Each: content.Each, To: store}
	if slices.Equal(to.Endpoints, own.Endpoints) {
		t.Host = m.Host
	}
	if err := workflow.Run(ctx, migration.LoadPhases(), t, workflow.Options{Notify: notify, Now: m.Now}); err != nil {
		return nil, err
	}
	return &LoadResult{Endpoints: to.Endpoints, Snapshot: content.Stored, Loaded: t.Loaded, Present: t.Present}, nil
}

// LoadResult says what was written.
type LoadResult struct {
	Endpoints []string        `json:"endpoints"`
	Snapshot  snapshot.Stored `json:"snapshot"`
	// Loaded is how many keys were written, Present how many an interrupted run has written.
	Loaded  int `json:"loaded"`
	Present int `json:"present"`
}

// Text writes the result for people.
func (r *LoadResult) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("")
	p.Line("%s has the %d keys of the snapshot.", strings.Join(r.Endpoints, ", "), r.Loaded+r.Present)
	p.Line("Its revisions begin again. Restart what was connected to the earlier datastore: API")
	p.Line("servers, controller-managers, schedulers and kubelets.")
	return p.Err
}

// MigrateInput is what Migrate needs from its caller.
type MigrateInput struct {
	Environ []string
	DryRun  bool
}

// Migrating is the data of one run of Migrate.
type Migrating struct {
	*bootstrap.Initial
	migration *migration.Task
}

// migratePhases is the migration to etcd, from top to bottom.
func migratePhases() []workflow.Phase[Migrating] {
	data, init := func(s *Migrating) *migration.Task { return s.migration }, func(s *Migrating) *bootstrap.Initial { return s.Initial }
	return []workflow.Phase[Migrating]{
		workflow.Lift(migration.CheckPhase(), data),
		workflow.Lift(workflow.Lift(pki.Phase(), func(s *bootstrap.Initial) *pki.Task { return &s.PKI }), init),
		workflow.Lift(workflow.Lift(member.Phase(), func(s *bootstrap.Initial) *member.Task { return &s.Member }), init),
		workflow.Lift(migration.CopyPhase(), data),
	}
}

// recordPhases let the cluster know its datastore. After them, the old one is not needed.
func recordPhases() []workflow.Phase[Migrating] {
	init := func(s *Migrating) *bootstrap.Initial { return s.Initial }
	config := publish.ConfigPhase()
	config.Phases[len(config.Phases)-1].Skip = nil // hactl's own document names the old datastore
	return []workflow.Phase[Migrating]{
		workflow.Lift(workflow.Lift(config, func(s *bootstrap.Initial) *publish.Task { return &s.Publish }), init),
		workflow.Lift(workflow.Lift(claim.JournalPhase(), func(s *bootstrap.Initial) *claim.Journal { return &s.Journal }), init),
		workflow.Lift(migration.FinishPhase(), func(s *Migrating) *migration.Task { return s.migration }),
	}
}

// Migrate moves the only control plane of a cluster from kine to an etcd member. Title
// gets the title of the run, notify its events.
func Migrate(ctx context.Context, a *app.App, in MigrateInput, title func(string), notify func(workflow.Event)) (*MigrateResult, error) {
	m, err := a.Begin(ctx, in.DryRun, "hactl datastore migrate")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	names, err := m.Names(ctx)
	if err != nil {
		return nil, err
	}
	r := &MigrateResult{Node: names[0], DryRun: in.DryRun}
	socket, err := m.RuntimeSocket(ctx)
	if err != nil {
		return nil, err
	}
	m.OpenRuntime(socket)
	t := newTask(ctx, m, names[0])
	if t.Moved(ctx) {
		r.Unchanged = true
		return r, nil
	}
	title("migration of " + t.Name + " to etcd")
	run := func(list []workflow.Phase[Migrating], s *Migrating) error {
		return workflow.Run(ctx, list, s, workflow.Options{Notify: app.Visible(list, notify), Now: m.Now})
	}
	data := func(s *Migrating) *migration.Task { return s.migration }
	s := &Migrating{migration: t}
	if !in.DryRun {
		if err := run([]workflow.Phase[Migrating]{workflow.Lift(migration.ResumePhase(), data)}, s); err != nil {
			return nil, err
		}
	}
	if err := mayMigrate(ctx, m); err != nil {
		return nil, err
	}
	if s.Initial, err = stacked(ctx, m, in, t.Name, notify); err != nil {
		return nil, err
	}
	defer s.PKI.Keys.Close()
	defer s.Endpoint.Stop()
	if in.DryRun {
		return r, run(migratePhases()[:1], s)
	}
	if err := run(migratePhases(), s); err != nil {
		return nil, err
	}
	r.Keys, r.Paused = t.Keys, t.Paused.Round(100*time.Millisecond).Seconds()
	if err := run(recordPhases(), s); err != nil {
		return nil, err
	}
	r.Old = t.Old
	return r, nil
}

// mayMigrate returns a fault if a new migration has to wait. One that has copied the data must end.
func mayMigrate(ctx context.Context, m *app.Machine) error {
	url := staticpods.ServerURL(ctx, m.Host)
	if url == "" || nodefiles.Migrating(ctx, m.Host) {
		return nil
	}
	return m.MayBegin(ctx, app.Migration, m.DialAPI(m.Host, url, app.AdminKubeconfigs))
}

// newTask makes the task that moves the data.
func newTask(ctx context.Context, m *app.Machine, name string) *migration.Task {
	own := m.DialAPI(m.Host, staticpods.ServerURL(ctx, m.Host), app.AdminKubeconfigs)
	limits := config.Timeouts{}
	limits.Default()
	return &migration.Task{
		Node: staticpods.Node{Host: m.Host, Runtime: m.Runtime, Name: name}, Limit: limits.ControlPlane, Now: m.Now,
		Open: func(ctx context.Context) (migration.Source, func() error, error) {
			x := app.DatastoreOf(ctx, m.Host)
			store, hangUp, err := m.DialDatastore(ctx, m.Host, app.Credentials(x), x.Endpoints)
			return datadir.OrLocal(m.DataDirs).Source(store), hangUp, err
		},
		Stored: func(ctx context.Context) (int64, error) {
			x := app.DatastoreOf(ctx, m.Host)
			store, hangUp, err := m.DialDatastore(ctx, m.Host, app.Credentials(x), x.Endpoints)
			if err != nil {
				return 0, err
			}
			defer func() { _ = hangUp() }()
			return store.Stored(ctx)
		},
		Serves: app.Readiness(own),
		ControlPlanes: func(ctx context.Context) (names []string, err error) {
			nodes, err := roster.Nodes(ctx, own)
			if err != nil {
				return nil, err
			}
			members, err := roster.Pods(ctx, own, roster.Etcd)
			for _, n := range nodes {
				if !slices.ContainsFunc(members, func(p corev1.Pod) bool { return p.Spec.NodeName == n.Name }) {
					names = append(names, n.Name)
				}
			}
			if err != nil || !nodefiles.Any(ctx, m.Host, nodefiles.KineSettings) {
				return names, err // only API servers with etcd share the datastore with this one
			}
			hidden, err := hiddenServers(ctx, own, staticpods.ServerURL(ctx, m.Host), nodes)
			return append(names, hidden...), err
		},
		Announce: func(ctx context.Context, moves bool) error {
			return publish.SetMoving(ctx, own, limits.KubernetesAPI, moves)
		},
	}
}

// listedLimit is for how long an API server that has ended can be listed: its lease lasts 15 s, and the
// others look every 10 s.
const listedLimit = 30 * time.Second

// hiddenServers returns the addresses of API servers that use the datastore of this node's server, at
// url, but do not run on the given nodes. Their Node was deleted, or is not a control plane yet.
func hiddenServers(ctx context.Context, api kube.API, url string, nodes []corev1.Node) (list []string, err error) {
	own, err := netip.ParseAddrPort(strings.TrimPrefix(url, "https://"))
	if err != nil {
		return nil, err
	}
	err = wait.For(ctx, listedLimit, wait.Condition{What: "no other API server uses the datastore", Check: func(ctx context.Context) (bool, string, error) {
		servers, err := loadbalancer.Servers(ctx, api, nil)
		if apierrors.IsNotFound(err) || errors.Is(err, loadbalancer.ErrNoServers) {
			return true, "", nil
		}
		list = nil
		for _, s := range servers {
			address := s.Address.Addr().String()
			ofNode := slices.ContainsFunc(nodes, func(n corev1.Node) bool { return slices.Contains(roster.Addresses(&n), address) })
			if !ofNode && s.Address.Addr() != own.Addr().Unmap() {
				list = append(list, address)
			}
		}
		return len(list) == 0, strings.Join(list, ", "), err
	}})
	var late *wait.TimeoutError
	if errors.As(err, &late) && len(list) > 0 {
		err = nil
	}
	return list, err
}

// stacked makes the tasks of an init that would give this node the configuration of its cluster,
// but with an etcd member.
func stacked(ctx context.Context, m *app.Machine, in MigrateInput, name string, notify func(workflow.Event)) (*bootstrap.Initial, error) {
	url := staticpods.ServerURL(ctx, m.Host)
	at, err := netip.ParseAddrPort(strings.TrimPrefix(url, "https://"))
	if err != nil {
		return nil, faults.CodeUsage.Fault("this node has no API server", nil, "run this on the control plane that runs kine")
	}
	api, c := m.DialAPI(m.Host, url, app.AdminKubeconfigs), &config.Init{DryRun: in.DryRun}
	c.Timeouts.Default() // the API server may have just started
	cluster, warnings, err := publish.FetchJoin(ctx, api, c.Timeouts.KubernetesAPI)
	if err == nil {
		err = publish.FetchOwn(ctx, api, c.Timeouts.KubernetesAPI, cluster)
	}
	if err != nil {
		return nil, err
	}
	for _, w := range warnings {
		notify(m.Warning(w))
	}
	cluster.Datastore, cluster.Etcd = nil, config.Etcd{}
	c.Cluster, c.Node.Name, c.Local = *cluster, name, config.Endpoint{Address: at.Addr(), Port: at.Port()}
	s, err := bootstrap.Prepare(ctx, m, bootstrap.InitInput{Config: c, Environ: in.Environ, Moves: true}, notify)
	if err != nil {
		return nil, err
	}
	s.Member.Dir, s.Member.Replace = nodefiles.MigrationDir, nil
	c.Cluster.Running.Etcd = cmp.Or(c.Cluster.Running.Etcd, s.Member.OwnTag(ctx)) // as an interrupted run has chosen
	if back, isNewer := m.PreferNewEtcd(&c.Cluster); isNewer && !m.ObtainImage(ctx, c.Cluster.EtcdImage(), c.Node.PullPolicy, notify) {
		back.Take()
	}
	s.Journal.Record = migration.Record(m.Record, s.Journal.Record)
	return s, nil
}

// MigrateResult says what the migration did.
type MigrateResult struct {
	Node string `json:"node"`
	// Unchanged says that the datastore was etcd before.
	Unchanged bool `json:"unchanged"`
	// Keys is how many keys were copied, and Paused for how many seconds the API server did not
	// serve. Both are 0 if an earlier run has copied them.
	Keys   int     `json:"keys"`
	Paused float64 `json:"pausedSeconds"`
	// Old is the path of the old database of SQLite.
	Old    string `json:"old,omitempty"`
	DryRun bool   `json:"dryRun"`
}

// Text writes the result for people.
func (r *MigrateResult) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("")
	switch {
	case r.Unchanged:
		p.Line("The datastore of %s is etcd, so there is nothing to do.", r.Node)
		return p.Err
	case r.DryRun:
		p.Line("The migration would stop the API server of %s for some seconds, copy the", r.Node)
		p.Line("data to a new etcd member on this node, and start the API server with it.")
		return p.Err
	}
	p.Line("The datastore of %s is now etcd.", r.Node)
	if r.Keys > 0 {
		p.Line("%d keys were copied. The API server did not serve for %.1f s.", r.Keys, r.Paused)
	}
	p.Line("Other control planes can join. To print the command, here:")
	p.Line("  hactl token create --control-plane")
	if r.Old != "" {
		p.Line("The old database is kept. When it is not needed any more:")
		p.Line("  rm -r %s", r.Old)
	}
	return p.Err
}
