// Package reset has the use case hactl reset.
package reset

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/etcd"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/units"
	"github.com/hactl/hactl/internal/node/kubeletconf"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/cri"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/addons/podnetwork"
	"github.com/hactl/hactl/phases/certs/autorenew"
	"github.com/hactl/hactl/phases/datastore"
	"github.com/hactl/hactl/phases/etcd/autosnapshot"
	"github.com/hactl/hactl/phases/etcd/member"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
	"github.com/hactl/hactl/phases/lb/localbalancer"
	"github.com/hactl/hactl/phases/node/identity"
	"github.com/hactl/hactl/phases/node/reset"
	"github.com/hactl/hactl/phases/node/wipe"
)

// Input is what Reset needs from its caller.
type Input struct {
	// Config has no defaults set yet.
	Config *config.Reset
	// Warnings came up while the configuration was read.
	Warnings []string
	// Kubeconfig is an administrator's kubeconfig file, "" for the one that
	// init and join make.
	Kubeconfig string
	// Only and Skip are paths as users type them.
	Only, Skip []string
	// Ask shows what will be lost, and returns whether the user agrees.
	// It is not called with Config.Force, nor in a dry run.
	Ask func(ctx context.Context, text string) (bool, error)
	// ForgetIdentity removes the identity of this machine, too.
	ForgetIdentity bool
	// KeepData keeps the data and the backups of a control plane even if the others work.
	KeepData bool
	// AsKubeadm does the same, and leaves them out of the result.
	AsKubeadm bool
}

// Resetting is the data of one run of reset.
type Resetting struct {
	cleanup reset.Task
	member  member.RemoveTask
	removal loadbalancer.Machine
	local   localbalancer.Task
	renewal autorenew.Setup
	saving  autosnapshot.Setup

	services  units.Machine
	identity  identity.Task
	datastore datastore.Task
	wipe      wipe.Task

	// listsKept says that the result lists the data and keys that stay. whyKept is a reason for that which the user has not given.
	listsKept bool
	whyKept   string

	// cloneOf is the address of the machine to which the Node and the member of etcd belong, "" if that is this one.
	cloneOf string
}

// Phases is reset, from top to bottom.
func Phases() []workflow.Phase[Resetting] {
	return []workflow.Phase[Resetting]{
		workflow.Lift(reset.PreflightPhase(), func(s *Resetting) *reset.Task { return &s.cleanup }),
		removeMemberPhase(),
		workflow.Lift(loadbalancer.RemovePhase(), func(s *Resetting) *loadbalancer.Machine { return &s.removal }),
		workflow.Lift(localbalancer.ResetPhase(), func(s *Resetting) *localbalancer.Task { return &s.local }),
		workflow.Lift(autorenew.DisablePhase(), func(s *Resetting) *autorenew.Setup { return &s.renewal }),
		workflow.Lift(autosnapshot.DisablePhase(), func(s *Resetting) *autosnapshot.Setup { return &s.saving }),
		workflow.Lift(identity.ResetPhase(), func(s *Resetting) *identity.Task { return &s.identity }),
		workflow.Lift(units.CleanupPhase(), func(s *Resetting) *units.Machine { return &s.services }),
		workflow.Lift(identity.ForgetPhase(), func(s *Resetting) *identity.Task { return &s.identity }),
		workflow.Lift(reset.Phase(), func(s *Resetting) *reset.Task { return &s.cleanup }),
		workflow.Lift(podnetwork.ResetPhase(), func(s *Resetting) *podnetwork.Task { return &podnetwork.Task{Host: s.cleanup.Host} }),
		workflow.Lift(datastore.ResetPhase(), func(s *Resetting) *datastore.Task { return &s.datastore }),
	}
}

// Reset undoes what init or join did on this node. Title gets the title of
// the run, notify its events.
func Reset(ctx context.Context, a *app.App, in Input, title func(string), notify func(workflow.Event)) (*Result, error) {
	list := Phases()
	o, err := app.Options(list, in.Only, in.Skip, notify, a.Now)
	if err != nil {
		return nil, err
	}
	in.Only = o.Only
	in.Skip = o.Skip
	m, err := a.Begin(ctx, in.Config.DryRun, app.Command("hactl reset", in.Only))
	if err != nil {
		return nil, err
	}
	defer m.Close()
	r := &resetter{Machine: m, in: in, kubelet: kubeletconf.Read(ctx, m.Host)}
	s, err := r.prepare(ctx, notify)
	if err != nil {
		return nil, err
	}
	if len(in.Only) == 0 {
		title("reset of " + s.cleanup.NodeName)
	}
	for _, w := range in.Warnings {
		notify(r.Warning(w))
	}
	if slices.Contains(o.Skip, member.RemovePhase().Name) && !slices.Contains(o.Skip, reset.Phase().Name) {
		if err := s.cleanup.Guard(ctx); err != nil { // before the timers and the load balancer go
			return nil, err
		}
	}
	if list, err = r.list(ctx, list, s); err != nil {
		return nil, err
	}
	if err := r.checkOutage(ctx, notify); err != nil {
		return nil, err
	}
	if list, err = r.withWipe(ctx, list, s); err != nil {
		return nil, err
	}
	virtual := r.virtualAddress(ctx)
	if err := workflow.Run(ctx, list, s, o); err != nil {
		return nil, err
	}
	if left := r.leftAddress(virtual); left != "" && len(in.Only) == 0 && !in.Config.DryRun {
		notify(r.Warning(left))
	}
	return r.result(ctx, s)
}

// list leaves out the phases that remove what this node does not have, and kubeadm
// never has.
func (r *resetter) list(ctx context.Context, all []workflow.Phase[Resetting], s *Resetting) ([]workflow.Phase[Resetting], error) {
	balances, err := loadbalancer.Made(ctx, r.Host)
	renews, saves := autorenew.Made(ctx, r.Host), autosnapshot.Made(ctx, r.Host)
	saves = saves || nodefiles.Any(ctx, r.Host, state.KeylessUnitFile) // it outlasts the units
	unneeded := map[string]bool{
		loadbalancer.RemovePhase().Name: !balances, localbalancer.ResetPhase().Name: !localbalancer.Installed(ctx, r.Host),
		datastore.ResetPhase().Name:   !datastore.Installed(ctx, r.Host),
		autorenew.DisablePhase().Name: !renews, autosnapshot.DisablePhase().Name: !saves,
		identity.ResetPhase().Name: !identity.Approves(ctx, r.Host), identity.ForgetPhase().Name: !r.in.ForgetIdentity,
	}
	unneeded[member.RemovePhase().Name] = s.cloneOf != ""
	return slices.DeleteFunc(all, func(p workflow.Phase[Resetting]) bool { return len(r.in.Only) == 0 && unneeded[p.Name] }), err
}

// resetter is one reset.
type resetter struct {
	*app.Machine
	in      Input
	kubelet kubeletconf.Settings
	others  others // checkOutage finds them

	pods *cri.Overlay // what a dry run would have changed; nil in a real run
}

// prepare completes the configuration and makes the tasks.
func (r *resetter) prepare(ctx context.Context, notify func(workflow.Event)) (*Resetting, error) {
	c := r.in.Config
	if err := r.LoadJournal(ctx); err != nil {
		if ctx.Err() != nil || !c.Force {
			return nil, err
		}
		notify(r.Warning("--force: " + err.Error()))
	}
	if r.Record == nil {
		r.Record = &nodefiles.Record{}
	}
	if err := r.complete(ctx, c); err != nil {
		return nil, err
	}
	names, err := r.Names(ctx)
	if err != nil {
		return nil, fmt.Errorf("ask for the host name: %w", err)
	}
	s := &Resetting{removal: loadbalancer.Machine{Host: r.Host}, renewal: autorenew.Setup{Host: r.Host}, saving: autosnapshot.Setup{Host: r.Host}, identity: identity.Task{Host: r.Host}}
	s.datastore = datastore.Task{Host: r.Host, Now: r.Now}
	s.services.Host = r.Host
	s.local = *r.LocalBalancer()
	s.local.Node = cmp.Or(r.Record.Node, names[0])
	r.OpenRuntime(c.CRISocket)
	s.cleanup = r.cleanupTask(c, cmp.Or(r.Record.Node, names[0]))
	s.cleanup.Manifests = r.manifestsDir(ctx)
	s.cloneOf = r.original(ctx)
	of, err := reset.ReadEtcd(ctx, &s.cleanup)
	if err != nil {
		return nil, err
	}
	s.member = r.memberTask(ctx, c, s.cleanup.NodeName, of)
	r.guardMember(ctx, s)
	if r.Files == nil {
		node := staticpods.Node{Host: r.Host, Runtime: r.Runtime, Name: s.cleanup.NodeName}
		s.member.Leave = func(ctx context.Context) error { return r.leave(ctx, node) }
		s.cleanup.Leave = s.member.Leave
	}
	s.cleanup.MemberGone = func(ctx context.Context) (bool, error) {
		state, err := removeMemberPhase().Observe(ctx, s)
		return state == workflow.Done, err
	}
	return s, nil
}

// complete completes the configuration. It changes nothing but c.
func (r *resetter) complete(ctx context.Context, c *config.Reset) error {
	if c.CertificatesDir == "" {
		c.CertificatesDir = r.certDir(ctx)
	}
	c.CRISocket = cmp.Or(c.CRISocket, r.kubelet.CRISocket)
	c.Default()
	f, err := r.Facts(ctx, false, c.CRISocket == "")
	if err != nil {
		return err
	}
	return app.Resolve(c, f)
}

// certDir is the certificates directory according to the record or to the API
// server's manifest, "" if neither has it.
func (r *resetter) certDir(ctx context.Context) string {
	if dir := r.Record.Config["clusterConfiguration.certificatesDir"]; dir != "" {
		return dir
	}
	cluster, err := nodefiles.Cluster(ctx, r.Host, "")
	if err != nil || cluster == nil {
		return "" // the phases report what is wrong with it
	}
	return cluster.CertificatesDir
}

// manifestsDir is the kubelet's directory if it runs a control plane from there, else the usual one.
func (r *resetter) manifestsDir(ctx context.Context) string {
	for _, name := range nodefiles.ManifestNames() {
		if dir := r.kubelet.ManifestsDir(); nodefiles.Any(ctx, r.Host, path.Join(dir, name)) {
			return dir
		}
	}
	return config.ManifestsDir
}

func (r *resetter) cleanupTask(c *config.Reset, node string) reset.Task {
	t := reset.Task{
		Host: r.Host, Runtime: r.Runtime, NodeName: node,
		Dir: config.KubernetesDir, CertDir: c.CertificatesDir, KubeletDir: config.KubeletDir,
		KubeletRoot: r.kubelet.RootDir, KubeletCertDir: r.kubelet.CertDir,
		Unit: config.KubeletUnit, Record: nodefiles.JournalPath, DataDir: r.Record.EtcdDataDir,
		CleanTmp: c.CleanupTmpDir, ForgetIdentity: r.in.ForgetIdentity, Force: c.Force, DryRun: c.DryRun, Ignore: c.IgnorePreflight,
		Limit: c.Timeouts.KubernetesAPI, Ask: r.in.Ask, Now: r.Now,
	}
	for _, f := range c.UnmountFlags {
		t.UnmountFlags = append(t.UnmountFlags, host.UnmountFlag(f))
	}
	t.LatePodLimit = time.Second // pods may come late
	if r.Files != nil {
		t.LatePodLimit = 0
		r.pods = cri.NewOverlay(r.Runtime)
		t.Runtime = r.pods
	}
	return t
}

// memberTask asks the API for the other members only where there is an
// administrator's kubeconfig: a worker has none, and needs none.
func (r *resetter) memberTask(ctx context.Context, c *config.Reset, node string, of reset.Etcd) member.RemoveTask {
	t := member.RemoveTask{
		Files: r.Host, NodeName: node, Timeouts: c.Timeouts, Dir: r.manifestsDir(ctx),
		DataDir: of.DataDir, Recorded: of.Data && !of.MemberGone, External: of.External, Force: c.Force,
		Begun: r.Record.Use == nodefiles.UseJoin && of.DataDir != "" && !of.Data && !of.MemberGone,
		Etcd:  r.EtcdWith(c.CertificatesDir, etcd.OverlayConfig{}),
	}
	for setting, value := range r.Record.Config {
		if strings.HasSuffix(setting, "localAPIEndpoint.advertiseAddress") {
			t.Advertise, _ = netip.ParseAddr(value) // without one, the name is looked for
		}
	}
	if !t.Advertise.IsValid() { // a join does not record it
		t.Advertise, _ = netip.ParseAddr(etcd.HostOf(staticpods.ServerURL(ctx, r.Host)))
	}
	if files := app.Kubeconfigs(r.in.Kubeconfig, app.AdminKubeconfigs); nodefiles.Any(ctx, r.Host, files...) {
		t.API = r.DialAPI(r.Host, "", files)
	}
	return t
}

// NeedsForce is the error of a reset that has to ask and cannot.
func NeedsForce() error {
	return faults.CodeUsage.Fault("a reset removes what is on the node, so it asks first", errors.New("no terminal to ask on"),
		"run it on a terminal, or agree in advance: --force",
		"to see only what it would do: --dry-run")
}

// Result is the result of reset.
type Result struct {
	Node string `json:"node"`
	// EtcdBackup is where the data of etcd was moved, "" for nowhere.
	EtcdBackup string `json:"etcdBackup,omitempty"`
	// SQLiteBackup is the same for the data of SQLite.
	SQLiteBackup string `json:"sqliteBackup,omitempty"`
	// Server is the kind of database server that keeps the data of the cluster.
	Server    config.DatastoreType `json:"databaseServer,omitempty"`
	LeftAlone []reset.Left         `json:"leftAlone,omitempty"`
	nodeinfo.Wiped
	DryRun *report.DryRun `json:"dryRun,omitempty"`

	whyKept string
	cloneOf string // the address of the machine to which Node belongs, "" if that is this one
	only    string // the phase that ran alone
}

func (r *resetter) result(ctx context.Context, s *Resetting) (*Result, error) {
	result := &Result{Node: s.cleanup.NodeName, EtcdBackup: s.cleanup.Backup, SQLiteBackup: s.datastore.Backup, Server: s.datastore.Server, DryRun: r.resetReport()}
	result.cloneOf = s.cloneOf
	if len(r.in.Only) > 0 {
		result.only = r.in.Only[0]
	}
	if result.only != "" && result.only != "cleanup-node" {
		return result, nil
	}
	var err error
	result.LeftAlone, err = reset.LeftAlone(ctx, &s.cleanup)
	r.addWiped(ctx, result, s)
	return result, err
}

// resetReport is nil for a real run.
func (r *resetter) resetReport() *report.DryRun {
	dry := r.Report()
	if dry == nil {
		return nil
	}
	var pods []report.MachineChange
	for _, c := range r.pods.Changes() {
		pods = append(pods, report.MachineChange{Action: string(c.Action), Target: "pod " + c.Sandbox.Name()})
	}
	// They go at the same time: the order is that of their names.
	slices.SortStableFunc(pods, func(a, b report.MachineChange) int { return cmp.Compare(a.Target, b.Target) })
	dry.Machine = append(pods, dry.Machine...)
	return dry
}

// Text writes the result for people.
func (r *Result) Text(w io.Writer) error {
	p := report.To(w)
	if r.DryRun != nil {
		r.DryRun.Print(p)
	}
	switch {
	case r.cloneOf != "":
		p.Line("")
		p.Line("This machine looks like a clone: it was set up as %s, and another machine answers for that node at %s.", r.Node, r.cloneOf)
		p.Line("The reset leaves that Node and its member of etcd in the cluster.")
	case r.DryRun == nil && r.only == "":
		p.Line("")
		p.Line("%s is no longer a node.", r.Node)
	}
	if r.EtcdBackup != "" && r.DryRun == nil {
		p.Line("")
		p.Line("The data of etcd is kept. When it is not needed any more:")
		p.Line("  rm -r %s", r.EtcdBackup)
	}
	if r.SQLiteBackup != "" && r.DryRun == nil {
		p.Line("")
		p.Line("The data of the cluster is kept. When it is not needed any more:")
		p.Line("  rm -r %s", r.SQLiteBackup)
	}
	if r.Server != "" && r.DryRun == nil {
		p.Line("")
		p.Line("The data on the database server is kept. When no control plane needs it any more, there:")
		p.Line("  DROP TABLE kine;")
	}
	r.printWiped(p)
	if len(r.LeftAlone) > 0 {
		p.Line("")
		p.Line("Left alone:")
		for _, l := range r.LeftAlone {
			p.Line("  %s: %s", l.What, l.Why)
		}
	}
	if r.DryRun == nil && r.only == "" && r.cloneOf == "" {
		p.Line("")
		p.Line("A cluster that goes on still lists the node. Unless another machine runs under that")
		p.Line("name, remove it on a control-plane node:")
		p.Line("  hactl node remove %s", r.Node)
	}
	return p.Err
}
