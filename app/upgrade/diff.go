package upgrade

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strings"

	"github.com/hactl/hactl/app"
	"github.com/hactl/hactl/config"
	"github.com/hactl/hactl/internal/controlplane/failover"
	"github.com/hactl/hactl/internal/faults"
	"github.com/hactl/hactl/internal/node/nodefiles"
	"github.com/hactl/hactl/internal/node/staticpods"
	"github.com/hactl/hactl/internal/port/host"
	"github.com/hactl/hactl/internal/report"
	"github.com/hactl/hactl/internal/state"
	"github.com/hactl/hactl/internal/workflow"
	"github.com/hactl/hactl/phases/controlplane/drift"
	"github.com/hactl/hactl/phases/upgrade"
	"github.com/hactl/hactl/phases/upgrade/rollout"
	"github.com/hactl/hactl/templates/staticpod"
)

// DiffInput is what Diff needs from its caller.
type DiffInput struct {
	// Names selects files, objects and units; none means all.
	Names []string
	// Adopt records the differences, so that they stay. Drop takes them back.
	Adopt, Drop bool
	// All includes what was adopted before.
	All bool
	// AllowOutage restarts components even if clients notice it.
	AllowOutage bool
	// Kubeconfig is an administrator's file; "" means this node's.
	Kubeconfig string
}

func (in *DiffInput) selected(name string) bool {
	return len(in.Names) == 0 || slices.Contains(in.Names, name)
}

// Diff compares this node and the objects of its cluster with what the recorded
// configuration makes. Title gets the title of a run that changes something, notify its
// events and all warnings.
func Diff(ctx context.Context, a *app.App, in DiffInput, title func(string), notify func(workflow.Event)) (*DiffResult, error) {
	out := output{title, notify}
	if in.Adopt || in.Drop {
		change := adoptChanges
		if in.Drop {
			change = dropChanges
		}
		if err := change(ctx, a, in, out); err != nil {
			return nil, err
		}
		in.All = false
	}
	for _, p := range state.Unfinished(ctx, a.Host, "") { // what it has left is no manual change
		notify(a.Warning(p.Action().Under(p.What()).String()))
	}
	r, err := compare(ctx, a, in.Kubeconfig, target{withoutAdopted: in.All}, out)
	if err != nil {
		return nil, err
	}
	r.Differences = slices.DeleteFunc(r.Differences, func(it drift.Item) bool { return !in.selected(it.Name) })
	return r, nil
}

// compare runs the phases one by one on a copy in memory. What a phase refuses is a
// problem, which hides no difference that others find.
func compare(ctx context.Context, a *app.App, kubeconfig string, with target, out output) (*DiffResult, error) {
	m := app.NewMachine(a.Ports, true)
	defer m.Close()
	if with.withoutAdopted {
		m.Files = host.NewOverlay(a.Host)
		m.Host = m.Files
	}
	x, err := connect(ctx, a, m, kubeconfig, out)
	if err != nil {
		return nil, err
	}
	s, err := x.configTasks(ctx, ReconfigureInput{}, with)
	if err != nil {
		return nil, err
	}
	r := &DiffResult{Node: s.Kubelet.Node.Name, Differences: []drift.Item{}}
	if err := nodefiles.CheckManifests(ctx, m.Host, staticpods.Components()...); err != nil && !s.pods.Worker {
		r.addProblem(err)
	}
	for _, p := range driftPhases() {
		p.Phases = nodeDNSFirst(p.Phases)
		files, objects := len(m.Files.Changes()), len(m.Objects.Changes())
		err := workflow.Run(ctx, []workflow.Phase[configuring]{p}, s, workflow.Options{Now: m.Now})
		if ctx.Err() != nil {
			return nil, cmp.Or(err, context.Cause(ctx))
		}
		if err != nil {
			r.addProblem(err)
			r.failed = append(r.failed, p.Name)
		}
		r.Differences = append(r.Differences, drift.Items(ctx, p.Name, m.Files.Changes()[files:], m.Objects.Changes()[objects:], a.Host.Services())...)
	}
	slices.SortStableFunc(r.Differences, func(a, b drift.Item) int { return strings.Compare(a.Name, b.Name) })
	return r, nil
}

// nodeDNSFirst lets the DNS pods of the nodes be compared with CoreDNS's Deployment as it is, before its phase
// takes an edit back. A copy of that edit is no manual change, and would stop following if it were adopted.
func nodeDNSFirst(list []workflow.Phase[configuring]) []workflow.Phase[configuring] {
	i := slices.IndexFunc(list, func(p workflow.Phase[configuring]) bool { return p.Name == failover.DNSPhase })
	if i < 0 {
		return list
	}
	return slices.Concat(list[i:i+1], list[:i], list[i+1:])
}

// adoptChanges records the selected differences.
func adoptChanges(ctx context.Context, a *app.App, in DiffInput, out output) error {
	m, err := a.Begin(ctx, false, "hactl diff")
	if err != nil {
		return err
	}
	defer m.Close()
	x, err := connect(ctx, a, m, in.Kubeconfig, out)
	if err != nil {
		return err
	}
	if err := x.mayBegin(ctx, app.Reconfiguration); err != nil {
		return err
	}
	// What was adopted before is recorded again, with what has changed since.
	found, err := compare(ctx, a, in.Kubeconfig, target{withoutAdopted: true}, out)
	if err != nil {
		return err
	}
	return x.record(ctx, in.Names, found.Differences)
}

// record replaces what is adopted of the named files and objects.
func (x *session) record(ctx context.Context, names []string, items []drift.Item) error {
	if err := x.m.LoadJournal(ctx); err != nil {
		return err
	}
	t := &drift.Adoption{Host: x.app.Host, API: x.m.API, Limit: apiLimit(), Journal: x.m.Record, Names: names, Items: items}
	return workflow.Run(ctx, []workflow.Phase[drift.Adoption]{drift.RecordPhase()}, t, workflow.Options{Notify: x.notify, Now: x.m.Now})
}

// dropChanges makes the selected files and objects as the configuration says.
func dropChanges(ctx context.Context, a *app.App, in DiffInput, out output) error {
	options := ReconfigureInput{AllowOutage: in.AllowOutage, Kubeconfig: in.Kubeconfig}
	x, err := begin(ctx, a, "hactl diff", options, out)
	if err != nil {
		return err
	}
	defer x.close()
	if err := x.mayBegin(ctx, app.Reconfiguration); err != nil {
		return err
	}
	found, err := compare(ctx, a, in.Kubeconfig, target{withoutAdopted: in.All}, out)
	if err != nil {
		return err
	}
	only := []string{backupPhase().Name, rollout.BeginPhase().Name, versionsPhase}
	for _, it := range found.Differences {
		if in.selected(it.Name) {
			only = append(only, it.Phase)
		}
	}
	pods := upgrade.PodsPhase().Name
	for _, it := range found.Differences {
		if !in.selected(it.Name) && it.Phase != pods && slices.Contains(only, it.Phase) {
			return faults.CodeUsage.Fault(it.Name+" would be taken back, too", nil, "name it as well, or adopt it first: hactl diff --adopt '"+it.Name+"'")
		}
	}
	if slices.Contains(only, pods) { // before anything adopted is forgotten
		s, err := x.dropTasks(ctx, in, target{withoutAdopted: in.All})
		if err == nil {
			err = x.run(ctx, inConfig(workflow.Lift(upgrade.GuardPhase(), podsTask)), s)
		}
		if err != nil {
			return err
		}
	}
	if in.All {
		if err := x.record(ctx, in.Names, nil); err != nil {
			return err
		}
	}
	s, err := x.dropTasks(ctx, in, target{})
	if err != nil {
		return err
	}
	x.title("back to the configuration on " + s.Kubelet.Node.Name)
	return x.run(ctx, driftPhases(), s, only...)
}

// dropTasks makes tasks that replace only the selected manifests.
func (x *session) dropTasks(ctx context.Context, in DiffInput, to target) (*configuring, error) {
	s, err := x.configTasks(ctx, ReconfigureInput{AllowOutage: in.AllowOutage}, to)
	if err != nil {
		return nil, err
	}
	s.addons.Overwrite = true
	manifests := s.pods.Manifests
	s.pods.Manifests = func(ctx context.Context) (map[string][]byte, error) {
		list, err := manifests(ctx)
		for _, c := range staticpods.Components() {
			if !in.selected(staticpod.Path(config.ManifestsDir, c)) {
				delete(list, c)
			}
		}
		return list, err
	}
	return s, nil
}

// DiffResult is what differs from the recorded configuration.
type DiffResult struct {
	Node        string       `json:"node"`
	Differences []drift.Item `json:"differences"`
	// Problems are what could not be compared.
	Problems []faults.Finding `json:"problems,omitempty"`

	failed []string // the phases that have those problems
}

func (r *DiffResult) addProblem(err error) {
	x := app.Explain(err)
	r.Problems = append(r.Problems, faults.Finding{What: x.What, Why: x.Why, Fix: x.Fix})
}

// Code is 1 if something differs.
func (r *DiffResult) Code() faults.Code {
	return app.FailedUnless(len(r.Differences)+len(r.Problems) == 0)
}

// Text writes the differences as a unified diff, by name.
func (r *DiffResult) Text(w io.Writer) error {
	p := report.To(w)
	for _, it := range r.Differences {
		for line := range strings.Lines(it.Diff) {
			p.Verbatim("%s", strings.TrimSuffix(line, "\n"))
		}
	}
	for _, f := range r.Problems {
		p.Line("")
		p.Line("Not compared: %s", strings.TrimSuffix(f.What+": "+f.Why, ": "))
		for _, fix := range f.Fix.Texts() {
			p.Line("  %s", fix)
		}
	}
	switch {
	case len(r.Differences) > 0 && !slices.ContainsFunc(r.Differences, drift.Item.Adoptable):
		p.Line("")
		p.Line("To repair that: hactl diff --drop.")
	case len(r.Differences) > 0:
		p.Line("")
		p.Line("To keep what exists: hactl diff --adopt. To have what the configuration says: hactl diff --drop.")
	case len(r.Problems) == 0:
		p.Line("Nothing differs from the configuration.")
	}
	return p.Err
}
