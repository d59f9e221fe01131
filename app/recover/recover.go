// Package recover has the use case hactl recover, with and without a snapshot.
package recover

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/etcd/peer"
	"github.com/hactl/hactl/internal/controlplane/roster"
	"github.com/hactl/hactl/internal/etcd/database"
	"github.com/hactl/hactl/internal/etcd/datadir"
	"github.com/hactl/hactl/internal/etcd/etcdmember"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/controlplane/ready"
	"github.com/hactl/hactl/phases/etcd/etcdhost"
	"github.com/hactl/hactl/phases/etcd/recovery"
	"github.com/hactl/hactl/phases/node/removal"
)

// recoveryPatience is how long the other members of etcd may take to answer before they are
// given up.
const recoveryPatience = 10 * time.Second

// Input is what Recover needs from its caller.
type Input struct {
	// Ask shows what will happen, and returns whether the user agrees; nil means yes.
	Ask    func(ctx context.Context, text string) (bool, error)
	DryRun bool
	// ForceNewCluster is that of recovery.Task. With a snapshot, it replaces the data of an etcd host in place.
	ForceNewCluster bool
	// Rehearsal makes a dry run refuse all that would fail the recovery, also if the other members may still come back.
	Rehearsal bool
}

// Recovering is the data of one run of Recover.
type Recovering struct {
	recovery recovery.Task
	ready    ready.Task
	recorder recorder
	result   Result
}

// Phases is recover, from top to bottom.
func Phases() []workflow.Phase[Recovering] {
	data := func(r *Recovering) *recovery.Task { return &r.recovery }
	var list []workflow.Phase[Recovering]
	for _, p := range recovery.Phases() {
		list = append(list, workflow.Lift(p, data))
	}
	wait := workflow.Lift(ready.Phase(), func(r *Recovering) *ready.Task { return &r.ready })
	wait.Skip = func(r *Recovering) string {
		if r.recovery.DryRun {
			return r.recovery.Done()
		}
		return r.host()
	}
	keepsNodes := func(r *Recovering) string { return cmp.Or(r.recovery.Done(), r.host()) }
	pods := removal.PodsPhase(func(r *Recovering) kube.API { return r.ready.API }, keepsNodes, app.RemovalAPILimit)
	return append(list, wait, workflow.Phase[Recovering]{
		Name: "remove-nodes", Title: "remove the Nodes of the lost control planes",
		Writes: []string{"Nodes of the other control planes, and their Leases"},
		Skip:   keepsNodes,
		Apply:  removeLost,
	}, pods, sharing(workflow.Lift(recovery.FinishPhase(), data), func(r *Recovering) *recorder { return &r.recorder }))
}

// host returns why there is no control plane, "" if there is one.
func (r *Recovering) host() string {
	if r.recovery.Serves == nil {
		return "this is an etcd host"
	}
	return ""
}

// removeLost removes the other control planes from the API, unless their kubelets still
// report: such a node must be reset first.
func removeLost(ctx context.Context, r *Recovering) error {
	nodes, err := roster.Nodes(ctx, r.ready.API)
	if err != nil {
		return err
	}
	errs := make([]error, len(nodes))
	var running sync.WaitGroup
	for i, n := range nodes {
		if n.Name == r.recovery.Name {
			continue
		}
		t := &removal.Task{API: r.ready.API, Name: n.Name, Here: []string{r.recovery.Name}, Silent: true, APILimit: app.RemovalAPILimit}
		running.Go(func() { errs[i] = workflow.Run(ctx, removal.Phases(), t, workflow.Options{Now: r.recovery.Now}) })
	}
	running.Wait()
	for i, n := range nodes {
		var alive *faults.Fault
		switch err := errs[i]; {
		case n.Name == r.recovery.Name:
		case err == nil:
			r.result.Removed = append(r.result.Removed, n.Name)
		case errors.As(err, &alive) && alive.Code() == faults.CodeUnsafe:
			r.result.Running = append(r.result.Running, n.Name)
		default:
			return err
		}
	}
	return nil
}

// Recover brings back a cluster whose etcd has lost its quorum. Title gets the title of the
// run, notify its events.
func Recover(ctx context.Context, a *app.App, in Input, title func(string), notify func(workflow.Event)) (*Result, error) {
	m, err := a.Begin(ctx, in.DryRun, "hactl recover")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	if err := m.CheckAddress(ctx); err != nil {
		return nil, err
	}
	r, err := recovering(ctx, m, in)
	if err != nil {
		return nil, err
	}
	title("recovery of the cluster with the data of " + r.recovery.Name)
	result, err := r.run(ctx, notify)
	if in.Rehearsal {
		err = asRefusal(err)
	}
	return result, err
}

func (r *Recovering) run(ctx context.Context, notify func(workflow.Event)) (*Result, error) {
	list := Phases()
	t := &r.recovery
	if err := workflow.Run(ctx, list, r, workflow.Options{Notify: app.Visible(list, notify), Now: t.Now}); err != nil {
		return nil, err
	}
	r.ready.WarnOfProbes(workflow.Reporting(ctx, "probes", notify, t.Now))
	r.result.Node, r.result.Problem, r.result.Plan, r.result.Quorum, r.result.Backup, r.result.DryRun = t.Name, t.Problem, t.Plan, t.Quorum, t.Backup, t.DryRun
	if t.DryRun {
		r.result.plan = t.Text()
	}
	if t.Serves == nil {
		r.result.host = t.ClientURL()
	}
	return &r.result, nil
}

// recovering makes the tasks from the files of this node.
func recovering(ctx context.Context, m *app.Machine, in Input) (*Recovering, error) {
	names, err := m.Names(ctx)
	if err != nil {
		return nil, err
	}
	plane, err := nodefiles.Cluster(ctx, m.Host, "")
	if err = errors.Join(err, m.NoEtcd(ctx)); err != nil {
		return nil, err
	}
	host, unit := etcdhost.Task{Host: m.Host}, ""
	runs, err := host.Installed(ctx)
	if err != nil {
		return nil, err
	}
	service := etcdmember.Unit()
	if runs == etcdhost.Systemd || nodefiles.Any(ctx, m.Host, service.BeforeRecovery, service.BeforeReplacement) {
		unit = service.File
	} else if plane != nil || runs != "" {
		socket, err := m.RuntimeSocket(ctx)
		if err != nil {
			return nil, err
		}
		m.OpenRuntime(socket)
	}
	plane = cmp.Or(plane, &config.Cluster{})
	plane.Etcd.External = nil // the manifest of etcd may be missing after an interruption
	plane.Default()
	own := m.DialAPI(m.Host, staticpods.ServerURL(ctx, m.Host), app.AdminKubeconfigs)
	r, data := &Recovering{}, datadir.OrLocal(m.DataDirs)
	*r = Recovering{
		recorder: recorder{machine: m},
		recovery: recovery.Task{
			Node: staticpods.Node{Host: m.Host, Runtime: m.Runtime, Name: names[0]}, CertDir: plane.CertificatesDir, Unit: unit,
			Dial: func(ctx context.Context, endpoints []string) (etcd.Cluster, func() error, error) {
				return m.DialEtcd(ctx, m.Host, r.recovery.CertDir, endpoints)
			},
			Presence: func(ctx context.Context, peerURL string) (voters, running []etcd.Member, err error) {
				return m.EtcdPresence(ctx, m.Host, r.recovery.CertDir, peerURL)
			},
			LogEnd: func(ctx context.Context, cluster uint64, member etcd.Member, lost []etcd.Member) (peer.Position, error) {
				return m.EtcdLogEnd(ctx, m.Host, r.recovery.CertDir, cluster, member, lost)
			},
			Connect: m.DialTCP, OwnLogEnd: database.LogEnd, Members: data.Members, Rebuild: r.recording(data.Rebuild),
			Serves: app.Readiness(own),
			Ask:    in.Ask, DryRun: in.DryRun, Patience: recoveryPatience, Now: m.Now,
			ForceNewCluster: in.ForceNewCluster, Rehearsal: in.Rehearsal,
		},
		ready: ready.Task{Host: m.Host, API: own, Runtime: m.Runtime, Cluster: plane, Dir: config.ManifestsDir, Healthy: m.Healthy},
	}
	r.ready.Timeouts.Default()
	if unit != "" || runs != "" {
		r.recovery.Serves = nil
	}
	return r, nil
}

// rebuild is recovery.Task.Rebuild.
type rebuild = func(ctx context.Context, from database.Dirs, name, peerURL string, to database.Dirs) error

// recording returns a rebuild that also records the new cluster.
func (r *Recovering) recording(makeData rebuild) rebuild {
	return func(ctx context.Context, from database.Dirs, name, peerURL string, to database.Dirs) error {
		if err := makeData(ctx, from, name, peerURL, to); err != nil {
			return err
		}
		return r.recorder.record(ctx, name, from, to)
	}
}

// NeedsYes is the error of a recovery that has to ask and cannot.
func NeedsYes() error {
	return faults.CodeUsage.Fault("a recovery gives up the other members of etcd, so it asks first", errors.New("no terminal to ask on"),
		"run it on a terminal, or agree in advance: --yes", "to see only what it would do: --dry-run")
}

// Result is what Recover did or, in a dry run, would do.
type Result struct {
	Node string `json:"node"`
	// Problem is what was wrong, and Plan what helps.
	Problem string   `json:"problem"`
	Plan    []string `json:"plan"`
	// Quorum says that etcd works with its old members, so that its data was not changed.
	Quorum bool `json:"quorum"`
	// Backup is the directory with the old data of etcd.
	Backup string `json:"backup,omitempty"`
	// Removed are the control planes whose Nodes were removed, Running those whose kubelets
	// still report.
	Removed []string `json:"removed,omitempty"`
	Running []string `json:"running,omitempty"`
	DryRun  bool     `json:"dryRun"`

	plan string
	host string // the client URL of an etcd host, "" on a control plane
}

// Text writes the result for people.
func (r *Result) Text(w io.Writer) error {
	p := report.To(w)
	p.Line("")
	switch {
	case r.DryRun:
		for line := range strings.Lines(r.plan) {
			p.Line("%s", strings.TrimSuffix(line, "\n"))
		}
		return p.Err
	case r.Quorum:
		p.Line("The cluster works again. The data of etcd was not changed.")
		return p.Err
	case r.host != "":
		p.Line("etcd works again, with the data of %s. The API servers go on with it.", r.Node)
		p.Line("Keep the other etcd hosts off until their old data is away: with it, they could form a")
		p.Line("cluster of their own, and API servers would write to it. For each of them, here:")
		p.Line("  hactl etcd credentials export --for-member NAME=ADDRESS")
		p.Line("and there, with these certificates: hactl etcd join %s", r.host)
	default:
		p.Line("The cluster works again, with the data of %s.", r.Node)
	}
	if others := append(r.Removed, r.Running...); len(others) > 0 {
		p.Line("")
		p.Line("Keep the machines of %s off until they are reset: with their old data", strings.Join(others, ", "))
		p.Line("they could form a cluster of their own, and clients would write to it. On each of them:")
		p.Line("  hactl reset --force")
		p.Line("Then run there the command that this prints on %s:", r.Node)
		p.Line("  hactl token create --control-plane")
	}
	for _, name := range r.Running {
		p.Line("")
		p.Line("%s is running. After its reset, on %s: hactl node remove %s", name, r.Node, name)
	}
	p.Line("")
	p.Line("The old data of etcd is kept. When it is not needed any more:")
	p.Line("  rm -r %s", r.Backup)
	return p.Err
}
