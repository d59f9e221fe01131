// Package lb has the use cases of hactl lb: load balancers for the API servers.
package lb

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/machine/jobstatus"
	"github.com/hactl/hactl/internal/nodeinfo"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/port/kube"
	"github.com/hactl/hactl/internal/port/wait"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/lb/loadbalancer"
	"github.com/hactl/hactl/templates/lbfiles"
)

// Programs are the programs that hactl can set up on a load balancer host.
func Programs() []string { return loadbalancer.Programs() }

// Input describes a load balancer.
type Input = loadbalancer.Input

// InstallInput is what Install needs from its caller.
type InstallInput struct {
	Input
	// Sync also installs the unit that follows the cluster's control planes.
	Sync bool
	// Force replaces a file that hactl did not write, and keeps a copy.
	Force  bool
	DryRun bool
	// Skip are paths as users type them.
	Skip []string
}

// installing is the data of one run of Install.
type installing struct {
	task loadbalancer.Task
	unit loadbalancer.Unit
}

// InstallPhases is lb install, from top to bottom.
func InstallPhases() []workflow.Phase[installing] {
	var list []workflow.Phase[installing]
	for _, p := range loadbalancer.Phases() {
		list = append(list, workflow.Lift(p, func(s *installing) *loadbalancer.Task { return &s.task }))
	}
	return append(list, workflow.Lift(loadbalancer.SyncPhase(), func(s *installing) *loadbalancer.Unit { return &s.unit }))
}

// Install sets up a load balancer on this host. It may run again; a failure
// restores what was there before. Title gets the title of the run, notify its
// events.
func Install(ctx context.Context, a *app.App, in InstallInput, title func(string), notify func(workflow.Event)) (*InstallResult, error) {
	m, err := a.Begin(ctx, in.DryRun, "hactl lb install")
	if err != nil {
		return nil, err
	}
	defer m.Close()
	b, err := loadbalancer.New(ctx, m.Balancer(), in.Input)
	if err != nil {
		return nil, err
	}
	s, err := newInstalling(b, in)
	if err == nil && !in.Sync {
		err = b.CheckSyncUnit(ctx)
	}
	if err == nil && in.Sync {
		err = m.UpdateServices(ctx, app.OnlyWarnings(notify))
	}
	if err != nil {
		return nil, err
	}
	title(fmt.Sprintf("%s at %s", b.Program, b.Where()))
	if err := s.run(ctx, b, workflow.Options{Notify: notify, Now: b.Now}, in.Skip); err != nil {
		return nil, err
	}
	reportWarnings(b, notify)
	return &InstallResult{
		Program: in.Program, File: b.Program.File(), Where: b.Where(), Servers: shownServers(b),
		State: string(b.Keep.State), Priority: b.Keep.Priority, Sync: in.Sync, DryRun: m.Report(),
	}, nil
}

func (s *installing) run(ctx context.Context, b *loadbalancer.Balancer, o workflow.Options, skip []string) error {
	list := InstallPhases()
	var err error
	if o.Skip, err = workflow.Resolve(list, skip); err != nil {
		return err
	}
	return workflow.Run(ctx, list, s, o)
}

func newInstalling(b *loadbalancer.Balancer, in InstallInput) (*installing, error) {
	t, err := b.Task(b.Servers, in.Force)
	if err != nil {
		return nil, err
	}
	s := &installing{task: t}
	if !in.Sync {
		return s, nil
	}
	switch {
	case !b.Program.Balances():
		return nil, faults.CodeUsage.Fault("--sync has no effect with keepalived, which has no list of control planes", nil, "use it with haproxy or nginx")
	case in.Kubeconfig == "":
		return nil, faults.CodeUsage.Fault("--sync needs a way to ask the cluster", nil, "make a kubeconfig that may read this one object, and give it with --kubeconfig; see: hactl help load-balancer.md")
	}
	s.unit, err = b.SyncUnit()
	return s, err
}

// reinstall gives the program its list of servers.
func reinstall(ctx context.Context, b *loadbalancer.Balancer) error {
	t, err := b.Task(b.Servers, false)
	if err != nil {
		return err
	}
	s := &installing{task: t}
	return s.run(ctx, b, workflow.Options{Now: b.Now}, nil)
}

// InstallResult is what a load balancer host has now.
type InstallResult struct {
	Program  string         `json:"program"`
	File     string         `json:"file"`
	Where    string         `json:"where"`
	Servers  []string       `json:"servers,omitempty"`
	State    string         `json:"state,omitempty"`
	Priority int            `json:"priority,omitempty"`
	Sync     bool           `json:"sync"`
	DryRun   *report.DryRun `json:"dryRun,omitempty"`
}

// Text writes the result for people.
func (r *InstallResult) Text(w io.Writer) error {
	p := report.To(w)
	if r.DryRun != nil {
		r.DryRun.Print(p)
		return p.Err
	}
	p.Line("")
	p.Line("%s serves at %s (%s).", r.Program, r.Where, r.File)
	for _, s := range r.Servers {
		p.Line("  %s", s)
	}
	if r.State != "" {
		p.Line("This host begins as %s with priority %d; every other host needs another priority.", r.State, r.Priority)
	}
	if r.Sync {
		p.Line("The list follows the cluster: systemctl status %s", loadbalancer.SyncUnit)
	}
	p.Line("")
	p.Line("Check it from a node, as clients see it: hactl lb check ADDRESS:PORT")
	return p.Err
}

// tick is how often the cluster is asked where no event reports a change.
const tick = 30 * time.Second

// linger outlasts a restart of an API server, and what is left of HAProxy's patience with a frozen one
// when the cluster drops it, after 5 s at the earliest.
const linger = 25 * time.Second

// SyncInput is what Sync needs from its caller.
type SyncInput struct {
	Input
	// Once ends after the list is right.
	Once bool
}

// SyncResult is the list as it is now.
type SyncResult struct {
	Changed bool     `json:"changed"`
	Servers []string `json:"servers"`
}

// Text writes the list.
func (r *SyncResult) Text(w io.Writer) error {
	p := report.To(w)
	for _, s := range r.Servers {
		p.Line("%s", s)
	}
	return p.Err
}

// Sync gives the load balancer on this host the cluster's API servers: once,
// or until ctx ends. A cluster that does not answer, or that lists no API
// server, changes nothing.
func Sync(ctx context.Context, a *app.App, in SyncInput, notify func(workflow.Event)) (*SyncResult, error) {
	program := loadbalancer.Program(in.Program)
	if in.Kubeconfig == "" {
		return nil, faults.CodeUsage.Fault("lb sync needs a way to ask the cluster", nil, "name a kubeconfig: --kubeconfig")
	}
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	access := app.Access{Kubeconfigs: []string{in.Kubeconfig}}
	routes := &routes{Machine: m, kubeconfig: in.Kubeconfig}
	f := &loadbalancer.Follower{
		Tick: tick,
		APIs: func(known []lbfiles.Server) []kube.API { return routes.apis(ctx, known) },
		Current: func(ctx context.Context) ([]lbfiles.Server, error) {
			list, origin, err := loadbalancer.Installed(ctx, m.Host, program)
			if err == nil && origin != lbfiles.Own {
				err = faults.CodeUnsafe.Fault(program.File()+" is not as hactl wrote it, so its list is left alone", nil).With(
					faults.Here.Run("let hactl write it", "hactl lb install "+in.Program+" --force").Then("which keeps a copy"))
			}
			return list, err
		},
		Outdated: func(ctx context.Context) bool {
			ownsKeepalived := in.OwnServer != ""
			return loadbalancer.Outdated(ctx, m.Host, program) || ownsKeepalived && loadbalancer.Outdated(ctx, m.Host, loadbalancer.Keepalived)
		},
		Apply: func(ctx context.Context, servers []lbfiles.Server) error {
			return apply(ctx, a.Ports, in.Input, servers)
		},
		Report: func(kind workflow.Kind, text string) {
			notify(workflow.Event{Phase: "sync", Title: "follow the control planes", Kind: kind, At: a.Now(), Reason: text})
		},
	}
	f.Own, _ = lbfiles.ParseServer(in.OwnServer) // only a control plane has one
	if !in.Once {
		f.Linger = linger
		return &SyncResult{}, f.Run(jobstatus.Track(ctx, m.Host, loadbalancer.SyncUnit, m.Now))
	}
	changed, err := f.Once(ctx)
	if err != nil {
		return nil, access.Explain(err)
	}
	list, err := f.Current(ctx)
	r := &SyncResult{Changed: changed, Servers: []string{}}
	for _, s := range list {
		r.Servers = append(r.Servers, s.String())
	}
	return r, err
}

// apply gives the program the list, as one run of lb install would.
func apply(ctx context.Context, p app.Ports, in Input, servers []lbfiles.Server) error {
	m := app.NewMachine(p, false)
	defer m.Close()
	if in.OwnServer != "" {
		if err := waitForLock(ctx, m, nodeinfo.SyncCommand); err != nil {
			return err
		}
		return loadbalancer.Rebalance(ctx, m.Balancer(), in, servers)
	}
	if err := m.Acquire(ctx, "hactl lb sync"); err != nil {
		return err
	}
	in.Kubeconfig, in.Servers = "", nil
	for _, s := range servers {
		in.Servers = append(in.Servers, s.String())
	}
	b, err := loadbalancer.New(ctx, m.Balancer(), in)
	if err != nil {
		return err
	}
	return reinstall(ctx, b)
}

// routes are the ways to a cluster, kept for as long as the kubeconfig is the
// same: the certificate in it is renewed while this runs.
type routes struct {
	*app.Machine
	kubeconfig string
	read       string // what the file held
	dialled    map[string]kube.API
}

// apis are that of the kubeconfig, and the servers themselves.
func (r *routes) apis(ctx context.Context, known []lbfiles.Server) []kube.API {
	data, err := r.Host.ReadFile(ctx, r.kubeconfig)
	if r.dialled == nil || err == nil && string(data) != r.read {
		r.dialled, r.read = map[string]kube.API{}, string(data)
	}
	servers := []string{""}
	for _, s := range known {
		servers = append(servers, "https://"+s.Address.String())
	}
	var list []kube.API
	for _, server := range servers {
		if r.dialled[server] == nil {
			r.dialled[server] = r.DialAPI(r.Host, server, []string{r.kubeconfig})
		}
		list = append(list, r.dialled[server])
	}
	return list
}

// RenderResult is a configuration file.
type RenderResult struct {
	Program string   `json:"program"`
	File    string   `json:"file"`
	Servers []string `json:"servers,omitempty"`
	Content string   `json:"content"`
}

// Text writes the file.
func (r *RenderResult) Text(w io.Writer) error {
	_, err := io.WriteString(w, r.Content)
	return err
}

// Document says that the text is the file.
func (*RenderResult) Document() {}

// Render makes the file of a load balancer and changes nothing.
func Render(ctx context.Context, a *app.App, in Input, notify func(workflow.Event)) (*RenderResult, error) {
	m := app.NewMachine(a.Ports, false)
	defer m.Close()
	b, err := loadbalancer.New(ctx, m.Balancer(), in)
	if err != nil {
		return nil, err
	}
	data, err := b.Render(b.Servers)
	if err != nil {
		return nil, err
	}
	reportWarnings(b, notify)
	return &RenderResult{Program: in.Program, File: b.Program.File(), Servers: shownServers(b), Content: string(data)}, nil
}

// reportWarnings sends the warnings as events.
func reportWarnings(b *loadbalancer.Balancer, notify func(workflow.Event)) {
	for _, w := range b.Warnings {
		e := workflow.Event{Phase: "lb", Kind: workflow.Warning, At: b.Now(), Reason: w}
		if w == loadbalancer.FixedServers {
			e.Code = nodeinfo.WarnFixedServers
		}
		notify(e)
	}
}

// shownServers are the servers of a program that balances.
func shownServers(b *loadbalancer.Balancer) []string {
	if !b.Program.Balances() {
		return nil
	}
	var list []string
	for _, s := range b.Servers {
		list = append(list, s.String())
	}
	return list
}

// turnLimit is how long the list of a control plane waits for another hactl on
// its node, such as the join that has started the unit.
const turnLimit = time.Minute

// waitForLock takes the lock for a run that no user waits for: it waits until
// the lock is free.
func waitForLock(ctx context.Context, m *app.Machine, command string) error {
	return wait.For(ctx, turnLimit, wait.Condition{What: "no other hactl changes this node", Check: func(ctx context.Context) (bool, string, error) {
		err := m.Acquire(ctx, command)
		var locked *host.LockedError
		if errors.As(err, &locked) {
			return false, locked.Error(), nil
		}
		return err == nil, "", err
	}})
}
